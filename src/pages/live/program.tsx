import type { JSX } from 'preact';
import type { KeptView } from '../../server/monitoring/cluster-view.js';
import { duration, number, size, span } from './format.js';

/** Shows the managed program (`--keep`): its primary and replication latency. */
export function Program({ kept }: { kept: KeptView }): JSX.Element {
  const { program, file, bytes, member, since_ms, epoch, held_back, ports, unkept } = kept;
  const facts: readonly (readonly [string, string])[] = [
    [ports.length > 1 ? 'proxy ports' : 'proxy port', ports.join(', ')],
    ['epoch', number(epoch)],
    ...(held_back === null
      ? []
      : [
          ['response delay p50', duration(held_back.p50_ms)] as const,
          ['response delay p99', duration(held_back.p99_ms)] as const,
        ]),
  ];
  return (
    <section aria-labelledby="program">
      <h2 id="program">Replicated program</h2>
      <div class={`member program ${member === null ? 'gone' : 'leads'}`}>
        <h3>
          <span class="dot" aria-hidden="true" />{' '}
          {member === null ? 'Not running' : `Running on node ${member}`}
          {since_ms !== null && <span class="quiet"> · for {span(since_ms)}</span>}
        </h3>
        <p class="address">{program}</p>
        <p class="address">
          {file}, {size(bytes)}
        </p>
        <dl>
          {facts.map(([name, value]) => (
            <div key={name}>
              <dt>{name}</dt>
              <dd>{value}</dd>
            </div>
          ))}
        </dl>
        {unkept.map((line) => (
          <p key={line}>{line}</p>
        ))}
      </div>
    </section>
  );
}
