import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { quoted } from '../command.js';
import type { LabClient } from '../clients.js';
import type { Workbench } from './bench.js';

/** The client that the reader controls. A scenario may have others. */
const NAME = 'ann';

/** The form for sending a value, and the latest responses. */
export function ClientCard({ bench }: { readonly bench: Workbench }): JSX.Element {
  const [value, setValue] = useState('');
  const { clients, nodes } = bench.lab.scenario;
  const client = clients.get(NAME);
  const others = clients.all.filter(
    ({ name, requested: request, responses: response }) =>
      name !== NAME && request.length + response.size > 0,
  );
  const awake = nodes.find(({ up, paused }) => up && !paused);
  const text = value === '' ? suggested(bench, client?.no ?? 0) : value;
  const command = `client ${NAME} request no=${(client?.no ?? 0) + 1} value=${quoted(text)}`;
  const send = (event: Event): void => {
    event.preventDefault();
    setValue('');
    if (client?.at !== undefined) return bench.act(command);
    const id = client === undefined || client.id === 0 ? '' : ` id=${client.id}`;
    bench.act(`client ${NAME} ${awake?.self ?? 0} connect${id}`, command);
  };
  return (
    <form class={`client ${bench.lab.isWanted(command) ? 'wanted' : ''}`} onSubmit={send} aria-label="Client">
      <b>Client</b>
      <span class="said">{statusText(client)}</span>
      {others.map((one) => (
        <span key={one.name} class="said">
          second client {statusText(one)}
        </span>
      ))}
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
    </form>
  );
}

function statusText(client: LabClient | undefined): string {
  if (client === undefined) return '';
  if (client.requested.length > 0) return 'waiting for a response';
  const response = [...client.responses.values()].at(-1);
  return response === undefined ? '' : `received: “${response}”`;
}

/** Returns the default value: the lesson's, or else successive letters. */
function suggested({ lab }: Workbench, request: number): string {
  const planned = /^client .* value=(\S+)$/.exec(lab.ahead?.yours === true ? lab.ahead.command : '')?.[1];
  return planned ?? String.fromCharCode('a'.charCodeAt(0) + (request % 26));
}
