import type { JSX } from 'preact';
import { useEffect, useRef } from 'preact/hooks';
import { sameDecree } from '../../../src/core/types/decree.js';
import type { Tally } from '../safety-checker.js';
import { showDecree } from '../scenario-text.js';
import type { Workbench } from './bench.js';

/** Only the latest proposals are listed. */
const MAX_ROWS = 64;

/** Lists each proposal with the nodes that have accepted it, so that the majorities are visible. */
export function VoteTable({ bench }: { readonly bench: Workbench }): JSX.Element {
  const { nodes, tallies } = bench.lab.scenario;
  // Keep the newest proposals scrolled into view.
  const box = useRef<HTMLDivElement>(null);
  useEffect(() => box.current?.scrollTo({ top: box.current.scrollHeight }), [tallies.length]);
  return (
    <div ref={box} class="vote-table" role="group" aria-label="Votes" tabIndex={0}>
      {tallies.length === 0 ? (
        <p>Each write will be listed here.</p>
      ) : (
        <table>
          <thead>
            <tr>
              {['entry', 'round', 'value', ...nodes.map(({ self }) => `node ${self}`), 'result'].map(
                (title) => (
                  <th key={title} scope="col">
                    {title}
                  </th>
                ),
              )}
            </tr>
          </thead>
          <tbody>
            {tallies.slice(-MAX_ROWS).map((tally, i) => (
              <Row key={i} bench={bench} tally={tally} />
            ))}
          </tbody>
        </table>
      )}
    </div>
  );
}

function Row({ bench, tally }: { readonly bench: Workbench; readonly tally: Tally }): JSX.Element {
  const { nodes, chosen } = bench.lab.scenario;
  const { entry, round, decree, voters, is_majority } = tally;
  const count = `${voters.size} of ${nodes.length}`;
  const is_conflict = is_majority && !sameDecree(decree, chosen.get(entry)?.decree ?? decree);
  const result = is_conflict ? '⚠ also chosen' : is_majority ? '✓ chosen' : 'too few';
  return (
    <tr class={`${is_majority ? 'chosen' : ''} ${is_conflict ? 'conflict' : ''}`}>
      <td>{entry}</td>
      <td>{round}</td>
      <th scope="row" title={showDecree(decree)}>
        {bench.label(showDecree(decree))}
      </th>
      {nodes.map(({ self }) => (
        <td key={self}>
          {voters.has(self) ? (
            <span class="vote">
              <span>accepted</span>
            </span>
          ) : (
            '–'
          )}
        </td>
      ))}
      <td class="result">
        {result}: {count}
      </td>
    </tr>
  );
}
