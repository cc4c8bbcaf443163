/** Reports the second run of an application, for `paxosd rehearse` and `paxosd backup --check`. */
import { short } from '../../app/runtime/divergence/standby.js';
import type { SecondRun } from '../../backup/rehearsal.js';
import { NOT_COMPARED_REASON } from '../../snapshots/fingerprint/comparison.js';

export function hasFailed(second_run: SecondRun | undefined): boolean {
  return second_run?.first !== undefined || second_run?.states?.outcome === 'different';
}

/** Returns whole lines. */
export function describeSecondRun(second_run: SecondRun | undefined, app: string): string {
  if (second_run === undefined) return '';
  const text = describeResponses(second_run, app) + describeStates(second_run, app);
  if (!hasFailed(second_run)) return text;
  const causes = [
    'a clock reading or a random number',
    ...(second_run.at === undefined ? [] : ['state that save or load loses']),
    ...(second_run.has_database
      ? [
          'start-up code that changes data',
          'a handler that depends on commit points',
          'a sequence that survives a crash',
        ]
      : []),
  ];
  return `${text}Nodes would differ in the same way. Look for ${causes.join(', or ')}. "paxosd conform app -- COMMAND" tests each cause separately.\n`;
}

function describeResponses({ at, first }: SecondRun, app: string): string {
  if (first === undefined) return '';
  const { entry, without, answer, asked = '' } = first;
  const loaded =
    at !== undefined && entry >= at ? `, which loaded its snapshot at entry ${at.toLocaleString('en')},` : '';
  return (
    `A second run of "${app}"${loaded} responds differently to entry ${entry.toLocaleString('en')}: ${short(asked)}\n` +
    `${without === undefined ? '' : `  first run   ${short(without)}\n`}  second run  ${short(answer)}\n`
  );
}

function describeStates({ first, states }: SecondRun, app: string): string {
  if (states?.outcome === 'different') {
    return `The states of two runs of "${app}" differ in ${states.where}, before entry ${states.entry.toLocaleString('en')}.\n`;
  }
  if (states === undefined || first !== undefined) return '';
  return states.outcome === 'equal'
    ? `Two runs of "${app}" end in the same state.\n`
    : `The states of two runs of "${app}" were not compared: ${NOT_COMPARED_REASON}.\n`;
}
