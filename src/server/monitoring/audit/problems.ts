/**
 * The problems `app-diverged` and `state-set-aside`.
 *
 * Invariant: no advice deletes a state that may be the only one that clients saw.
 */
import { commandsVia } from '../../../cluster/members/commands.js';
import type { MemberList } from '../../../cluster/members/member-list.js';
import { printable } from '../../../common/logging.js';
import type { Problem } from '../problem.js';
import type { SelfReport } from '../self-report.js';
import type { SetAside, StateDoubt } from './read-status.js';
import { nodesText } from './reasons.js';

interface Inputs {
  readonly list: MemberList;
  readonly reports: ReadonlyMap<number, SelfReport>;
  readonly has_key: boolean;
}

/** The command is shown apart from its remedy, and must not read as the next step in every case. */
export const REWRITE_WARNING =
  'Use the first remedy that applies. The command below is only for the last one, and can change ' +
  'results that clients have received.';

const NONDETERMINISM =
  'The application is probably nondeterministic: look for a stored clock reading or random number, or for rows ' +
  'that it inserts at its start. Otherwise its digest may include the token, or its load may not replace the ' +
  'whole state. "paxosd conform app --value REQUEST -- COMMAND" finds those.';

const NO_FAILOVER =
  `${NONDETERMINISM} Deploy the fix as a new version. A node whose state differs cannot replace a failed leader, ` +
  'so automatic failover needs another follower whose state is equal.';

const ADVICE: Readonly<Record<StateDoubt['stage'], string>> = {
  rebuilding: 'The node repairs itself from a snapshot and the log, so no action is needed.',
  reproduced:
    'A rebuild gave the same result, so it follows from the log there. If the program or a dependency has ' +
    'changed, restore it, or give the change a new --app-version. Otherwise compare the time zones, locales and ' +
    'libraries of the machines, and look for a clock reading in a response. If a voter is down or runs an earlier ' +
    'release, start or upgrade it, so that a majority can decide. A new version starts from the leader’s state, ' +
    'so check first that no one has edited that.',
  unexplained: NO_FAILOVER,
  adopted: NO_FAILOVER,
};

const UNDECIDED_ADVICE =
  'Either the application reads the clock, or the leader’s data was changed outside a request. Compare it with ' +
  'that of another node. If dates or times differ, use the log’s time in a new version, which starts from the ' +
  `leader’s state. If the data was changed, let the leader set it aside and rebuild it. ${REWRITE_WARNING}`;

const POSTPONED_ADVICE =
  'Restore the files on every node, and the leader checks its state by itself. A new version would copy that state ' +
  'to every node unchecked, so deploy one instead only if no one has changed the leader’s data outside a request.';

/** For a node without audits, which only compares responses. */
const UNAUDITED_ADVICE =
  'It is a different version or is nondeterministic. Start that node with the previous program.';

interface Divergence {
  readonly id: number;
  /** Completes "The application on node 1 …". */
  readonly finding: string;
  readonly advice: string;
  readonly command?: string;
  /** Whether it concerns the leader's state, which the other remedies assume to be the right one. */
  readonly is_blocking?: true;
}

export function divergences({ list, reports, has_key }: Inputs): Problem[] {
  const all = list.members.flatMap(({ id, address }): Divergence[] => {
    const report = reports.get(id);
    const undecided_at = report?.audit?.undecided_at ?? null;
    if (undecided_at !== null) {
      const finding = `serves a result that a replay of the log does not reproduce, at entry ${undecided_at}`;
      const command = commandsVia(address, has_key)(`rewrite ${undecided_at}`);
      return [{ id, finding, advice: UNDECIDED_ADVICE, command, is_blocking: true }];
    }
    const postponed_at = report?.audit?.postponed_at ?? null;
    if (postponed_at !== null) {
      const finding =
        `differs from the other nodes at entry ${postponed_at}, and cannot be checked because the program’s files ` +
        'have changed since its start';
      return [{ id, finding, advice: POSTPONED_ADVICE, is_blocking: true }];
    }
    const divergence = report && divergenceOf(report, reports);
    if (report === undefined || divergence === undefined) return [];
    const { suggestion } = report;
    if (suggestion?.command.startsWith('rewrite ') !== true) return [divergence];
    // The remedies of a new version already end with the rewrite.
    const last = report.reason_code === 'app-diverged' ? ' As a last resort, accept this node’s state.' : '';
    const advice = `It cannot serve requests: ${suggestion.text}.${last} ${REWRITE_WARNING}`;
    const command = commandsVia(address, has_key)(suggestion.command);
    return [{ ...divergence, advice, command, is_blocking: true }];
  });
  const is_blocked = all.some(({ is_blocking }) => is_blocking);
  return all.map((divergence) => {
    const { id, finding, advice, command, is_blocking } = divergence;
    // Nodes that differ alike have one cause, so the first problem names them all.
    const alike = all.filter((other) => other.finding === finding && other.advice === advice);
    const is_shown = is_blocking === true || (!is_blocked && alike[0] === divergence);
    const ids = is_shown ? alike.map((other) => other.id) : [id];
    return {
      text: `The application on ${nodesText(ids)} ${finding}.`,
      advice,
      ...(command !== undefined && { command }),
      ...(!is_shown && { explained_by: 'app-diverged' }),
    };
  });
}

function divergenceOf(
  { member: id, audit, differs_at }: SelfReport,
  reports: Inputs['reports'],
): Divergence | undefined {
  if (audit?.doubt) {
    const finding = isUndecided(audit.doubt, reports) ? disputeOf(audit.doubt) : findingOf(audit.doubt);
    return { id, finding, advice: ADVICE[audit.doubt.stage] };
  }
  if (differs_at === null) return undefined;
  const finding = findingOf({ entry: differs_at, is_response: true, detail: '' });
  return { id, finding, advice: UNAUDITED_ADVICE };
}

/** A state that follows from the log may be the right one, unless two other nodes have been equal since. */
function isUndecided({ stage, entry, is_response }: StateDoubt, reports: Inputs['reports']): boolean {
  if (stage !== 'reproduced' || is_response) return false;
  const equal = [...reports.values()].filter(
    ({ audit }) => audit?.doubt === null && (audit.equal?.entry ?? -1) >= entry,
  );
  return equal.length < 2;
}

function detailText(detail: string): string {
  return detail === '' ? '' : ` (${printable(detail, Infinity)})`;
}

function disputeOf({ entry, detail }: StateDoubt): string {
  return `disagrees with another node at entry ${entry}${detailText(detail)}, and it is not yet decided which is wrong`;
}

function findingOf({ entry, is_response, detail }: Omit<StateDoubt, 'stage'>): string {
  const what = is_response ? 'its response differs from the one that clients received' : 'its state differs';
  return `diverged at entry ${entry}: ${what}${detailText(detail)}`;
}

export function setAsideStates({ list, reports }: Inputs): Problem[] {
  const has_doubt = [...reports.values()].some(({ audit }) => audit?.doubt);
  return list.members.flatMap(({ id }) => {
    const { set_aside = [], doubt = null } = reports.get(id)?.audit ?? {};
    return set_aside.flatMap((state): Problem[] => {
      if (state.kind === 'follower') return [];
      if (state.kind === 'leader') {
        // The repair in progress removes the file if this state proves to be the right one.
        const is_pending =
          (doubt?.stage === 'rebuilding' || doubt?.stage === 'reproduced') && state.to >= doubt.entry;
        return [
          { ...servedState(id, state, has_doubt), ...(is_pending && { explained_by: 'app-diverged' }) },
        ];
      }
      return [{ ...unexplainedState(id, state), ...(doubt !== null && { explained_by: 'app-diverged' }) }];
    });
  });
}

/** While a node is in doubt, it is not settled which state is the right one. */
function servedState(id: number, { from, to, path }: SetAside, has_doubt: boolean): Problem {
  const entries = from === to ? `at entry ${to}` : `between entries ${from} and ${to}`;
  const end = has_doubt
    ? 'Keep the file while any node differs.'
    : 'Then delete the file to acknowledge this problem.';
  return {
    text: `Node ${id} has served a state that differed, so its responses ${entries} may have been wrong.`,
    advice:
      `The state that clients saw is in ${printable(path, Infinity)} on that node, and may be its only copy. ` +
      `Inspect it, and repeat any change that you need as a request. ${end}`,
  };
}

function unexplainedState(id: number, { to, path }: SetAside): Problem {
  return {
    text: `The state of node ${id} at entry ${to} still differed after a rebuild.`,
    advice:
      `${NONDETERMINISM} That state is in ${printable(path, Infinity)} on that node. ` +
      'Inspect it, and delete the file to acknowledge this problem.',
  };
}
