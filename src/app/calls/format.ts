import type { CallsSummary } from './calls.js';
import { isTargetName } from './target.js';

/** A call that fails for longer is reported as a problem. Redeploying a service takes less. */
const LONG_MS = 60_000;

const TIMES = ['', 'once', 'twice'];

/** Summarizes the pending calls in one line; empty if there are none. */
export function callsText(calls: readonly CallsSummary[]): string {
  const count = calls.reduce((sum, { open }) => sum + open, 0);
  if (count === 0) return '';
  const each = calls.map(
    (one) => `${count === 1 ? '' : `${one.open.toLocaleString('en')} × `}${one.name}${stateOf(one)}`,
  );
  return `${count.toLocaleString('en')} ${count === 1 ? 'call' : 'calls'}: ${each.join('; ')}`;
}

function stateOf({ is_named, tries, next_in_ms, reason }: CallsSummary): string {
  if (!is_named) return ', for which this node has no --call';
  const again = next_in_ms === null ? 'retry in progress' : `retry in ${Math.ceil(next_in_ms / 1000)} s`;
  if (reason === '') return next_in_ms === null ? ', in progress' : '';
  const tried = next_in_ms === null ? tries - 1 : tries;
  return `, tried ${TIMES[tried] ?? `${tried} times`}, ${again} (${reason})`;
}

/** Lists problems with calls, each with a remedy. */
export function callProblems(
  calls: readonly CallsSummary[],
): { readonly text: string; readonly advice: string; readonly command?: string }[] {
  return calls.flatMap(({ name, is_named, reason, failing_ms }) => {
    if (!isTargetName(name)) {
      return [
        {
          text: `The application calls ${JSON.stringify(name)}, which is not a valid target name.`,
          advice: 'The call remains pending until its deadline. Correct the name in the application.',
        },
      ];
    }
    if (!is_named) {
      return [
        {
          text: `The application calls ${name}, but the leader has no target with that name.`,
          advice: 'The call remains pending. Start all nodes with a target for it:',
          command: `paxosd start --call ${name}=COMMAND …`,
        },
      ];
    }
    if (failing_ms < LONG_MS) return [];
    const minutes = Math.floor(failing_ms / 60_000);
    return [
      {
        text: `Calls to ${name} have been failing for ${minutes === 1 ? 'a minute' : `${minutes} minutes`}: ${reason}.`,
        advice: 'They are retried automatically. See the leader’s log for details.',
      },
    ];
  });
}
