import type { JSX } from 'preact';
import { durationText } from '../../core/types/duration.js';
import type { KeptView } from '../../server/monitoring/cluster-view.js';
import type { ProgramCondition } from '../../cluster/program/program-status.js';
import { number, size } from './format.js';
import { programNotes } from './program-notes.js';

const CONDITIONS: Readonly<Record<ProgramCondition, string>> = {
  'pre-start': 'The pre-start command is running',
  starting: 'Starting',
  listening: 'Accepts connections (no health check is configured)',
  healthy: 'Passes its health check',
  failing: 'Failed its last health check',
  unhealthy: 'Unhealthy',
  paused: 'Paused, because its node cannot reach a majority',
  stopping: 'Stopping for a switchover',
  failed: 'Failed repeatedly; waiting for the next attempt',
};

/** Shows the managed program (`--keep`): its process, health and clients. */
export function Program({ kept }: { kept: KeptView }): JSX.Element {
  const { program, file, bytes, member, since_ms, ports } = kept;
  const { pid, health, connections, url, tcp_address, primary } = kept;
  const rows: readonly (readonly [string, string])[] = [
    ...(pid === undefined ? [] : [['pid', String(pid)] as const]),
    ...(connections === undefined ? [] : [['connections', number(connections)] as const]),
    [ports.length > 1 ? 'proxy ports' : 'proxy port', ports.join(', ')],
  ];
  return (
    <section aria-labelledby="program">
      <h2 id="program">Replicated program</h2>
      <div
        class={`member program ${member === null ? 'gone' : health === 'failing' || health === 'paused' ? 'busy' : 'leads'}`}
      >
        <h3>
          <span class="dot" aria-hidden="true" />{' '}
          {member === null ? 'Not running' : `Running on node ${member}`}
          {since_ms !== null && <span class="quiet"> · for {durationText(since_ms)}</span>}
        </h3>
        {health !== undefined && (
          <p class="state">
            {(CONDITIONS as Readonly<Record<string, string>>)[health] ?? health}
            {member === null && primary !== undefined && <span class="quiet"> · {primary}</span>}
          </p>
        )}
        {tcp_address !== undefined && <p>{tcp_address}</p>}
        {tcp_address === undefined && url !== undefined && (
          <p>
            <a href={url} rel="noreferrer">
              {url}
            </a>
          </p>
        )}
        <p class="address">{program}</p>
        <p class="address">
          {file}, {size(bytes)}
        </p>
        {kept.last_failover !== undefined && <p>Last failover: {kept.last_failover}</p>}
        {programNotes(kept).map((note) => (
          <p key={note}>{note}</p>
        ))}
        <dl>
          {rows.map(([name, value]) => (
            <div key={name}>
              <dt>{name}</dt>
              <dd>{value}</dd>
            </div>
          ))}
        </dl>
      </div>
    </section>
  );
}
