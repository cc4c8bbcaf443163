import type { JSX } from 'preact';
import { useEffect, useRef } from 'preact/hooks';
import type { NodeView } from '../node-view.js';
import type { Bench } from './bench.js';
import { CellBox, partText } from './node-card.js';

/** Tabulates each node's promise and log, and the values actually chosen. */
export function LogTable({ bench }: { readonly bench: Bench }): JSX.Element {
  const { view } = bench;
  const { agents, before, violations } = view;
  const recorded = agents.filter(({ part }) => part.kind !== 'unrecorded');
  const first = Math.max(0, ...recorded.map((agent) => agent.first));
  const length = Math.max(...recorded.map(({ first: from, cells }) => from + cells.length), first + 1);
  const entries = Array.from({ length: length - first }, (_unused, i) => first + i);
  // Keep the newest entries scrolled into view.
  const box = useRef<HTMLElement>(null);
  useEffect(() => box.current?.scrollTo({ left: box.current.scrollWidth }), [length]);
  const broken = new Set(violations.map(({ entry }) => entry));
  return (
    <section ref={box} class="log-table" aria-label="The logs">
      <table>
        <caption class="hidden">Promises and log entries of each node</caption>
        <thead>
          <tr>
            <th scope="col">node</th>
            <th scope="col">promised</th>
            {entries.map((entry) => (
              <th key={entry} scope="col" class={broken.has(entry) ? 'broken' : ''}>
                entry {entry}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>
          {recorded.map((agent) => (
            <Row key={agent.self} agent={agent} before={before[agent.self]} entries={entries} bench={bench} />
          ))}
        </tbody>
        <tfoot>
          <tr>
            <th scope="row">
              {bench.lab === undefined ? 'known chosen on any node' : 'chosen: a majority has it on disk'}
            </th>
            <td />
            {entries.map((entry) => {
              const chosen = view.chosenAt(entry);
              return (
                <td key={entry} class={broken.has(entry) ? 'broken' : ''} title={chosen}>
                  {chosen === undefined ? '–' : bench.label(chosen)}
                </td>
              );
            })}
          </tr>
        </tfoot>
      </table>
    </section>
  );
}

interface RowProps {
  readonly agent: NodeView;
  readonly before: NodeView | undefined;
  readonly entries: readonly number[];
  readonly bench: Bench;
}

function Row({ agent, before, entries, bench }: RowProps): JSX.Element {
  const { names } = bench.view;
  const { self, part, promised, cells, first } = agent;
  return (
    <tr>
      <th scope="row">
        {names.of(self)} <small>{partText(part, names)}</small>
      </th>
      <td class={promised?.unwritten === true ? 'unwritten' : ''}>
        {promised === undefined ? '–' : `round ${promised.round} to node ${names.of(promised.owner)}`}
      </td>
      {entries.map((entry) => {
        const cell = cells[entry - first];
        return (
          <td key={entry}>
            {cell !== undefined && (
              <ul>
                <CellBox
                  cell={cell}
                  label={bench.label}
                  before={before?.cells.find((old) => old.entry === entry)}
                />
              </ul>
            )}
          </td>
        );
      })}
    </tr>
  );
}
