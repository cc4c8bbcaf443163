import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { quoted, settings, tokenize } from '../command.js';
import type { LabClient } from '../clients.js';
import { clientName } from '../names.js';
import type { Workbench } from './bench.js';
import { styleOf, type Box } from './layout.js';

/** The client that the reader controls. A scenario may have others. */
const NAME = 'ann';

/** The state of each client's latest write, and the form for a new one. A lesson shows it only when needed. */
export function ClientCard({
  bench,
  box,
}: {
  readonly bench: Workbench;
  readonly box: Box;
}): JSX.Element | null {
  const [value, setValue] = useState('');
  const { clients } = bench.lab.scenario;
  const client = clients.get(NAME);
  const other = clients.all.findLast(({ name, no }) => name !== NAME && no > 0);
  const text = value === '' ? suggested(bench, client?.no ?? 0) : value;
  const request = `no=${(client?.no ?? 0) + 1} value=${quoted(text)}`;
  const command = `client ${NAME} request ${request}`;
  const is_wanted = bench.lab.isWanted(command);
  const send = (event: Event): void => {
    event.preventDefault();
    if (bench.act(...commandsToSend(bench, request))) setValue('');
  };
  if (bench.lab.isLesson && clients.all.length === 0) return null;
  return (
    <form
      class={`client placed ${is_wanted ? 'wanted' : ''}`}
      style={styleOf(box)}
      onSubmit={send}
      aria-label="Client"
    >
      <Status name={NAME} client={client} />
      {other === undefined ? (
        <p class="status">{client?.at === undefined ? 'not connected' : `connected to node ${client.at}`}</p>
      ) : (
        <Status name={other.name} client={other} />
      )}
      {(is_wanted || !bench.lab.isLesson) && (
        <span class="ask">
          <input
            value={value}
            placeholder={text}
            aria-label="A value for the log"
            maxLength={60}
            onInput={({ currentTarget }) => setValue(currentTarget.value)}
          />
          <button type="submit">Send</button>
        </span>
      )}
    </form>
  );
}

/** Sends a request, after connecting if necessary. If no running node would read it, the client queues it. */
function commandsToSend({ lab }: Workbench, request: string): string[] {
  const { clients, nodes } = lab.scenario;
  const { at, id = 0 } = clients.get(NAME) ?? {};
  const awake = nodes.filter(({ up, paused }) => up && !paused).map(({ self }) => Number(self));
  const target = at ?? awake[0];
  if (target === undefined || !awake.includes(target)) return [`client ${NAME} queue ${request}`];
  const connect = `client ${NAME} ${target} connect${id === 0 ? '' : ` id=${id}`}`;
  return [...(at === undefined ? [connect] : []), `client ${NAME} request ${request}`];
}

function Status({
  name,
  client,
}: {
  readonly name: string;
  readonly client: LabClient | undefined;
}): JSX.Element {
  const waiting = client?.requested.map(({ value }) => `“${value}”`).join(', ') ?? '';
  return (
    <p>
      <b>Client {clientName(name)}</b>
      {waiting !== '' && <span class="status">{waiting}: no acknowledgement</span>}
      {waiting === '' && client?.acknowledged !== undefined && (
        <span class="status acknowledged">✓ “{client.acknowledged}” acknowledged</span>
      )}
    </p>
  );
}

/** Returns the default value: the lesson's, or else successive letters. */
function suggested({ lab }: Workbench, request: number): string {
  const planned = lab.ahead?.yours === true ? settings(tokenize(lab.ahead.command))['value'] : undefined;
  return planned ?? String.fromCharCode('a'.charCodeAt(0) + (request % 26));
}
