import type { JSX } from 'preact';
import { MESSAGE_NAMES, type Message } from '../../../src/core/types/message.js';
import { clientName, type Names } from '../names.js';
import type { Passed } from '../scenario.js';
import { wireJson } from '../wire-json.js';
import { Dialog } from './dialog.js';

interface JsonProps {
  readonly messages: readonly Passed[];
  readonly names: Names;
  readonly onClose: () => void;
}

/** Shows messages in the format of the wire protocol. */
export function JsonDialog({ messages, names, onClose }: JsonProps): JSX.Element {
  return (
    <Dialog title="Messages as JSON" onClose={onClose}>
      <p>
        On the wire, each message is one line of JSON. <code>type</code> is the number of its kind, and a
        field whose value is 0 or empty is omitted. <code>spec.md</code> describes every field.
      </p>
      {messages.map((one, i) => {
        const { message, route, sender } = partsOf(one, names);
        return (
          <figure key={i}>
            <figcaption>
              <b>{MESSAGE_NAMES[message.type]}</b> {route}
            </figcaption>
            <pre>{wireJson(message, sender === undefined ? undefined : names.addressOf(sender), 2)}</pre>
          </figure>
        );
      })}
    </Dialog>
  );
}

function partsOf(one: Passed, names: Names): { message: Message; route: string; sender?: number } {
  if (one.kind === 'arrived') {
    const { from, to, message } = one.sent;
    return { message, route: `from node ${names.of(from)} to node ${names.of(to)}`, sender: from };
  }
  const { message, agent } = one;
  const client = `client ${clientName(one.client)}`;
  const node = `node ${names.of(agent)}`;
  return one.kind === 'asked'
    ? { message, route: `from ${client} to ${node}` }
    : { message, route: `from ${node} to ${client}`, sender: agent };
}
