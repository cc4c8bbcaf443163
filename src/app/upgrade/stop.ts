/**
 * The steps of `state-machine.ts` that decide when a stopping node may exit (spec.md, "Closing a version").
 *
 * In a rolling restart, a majority stays, and one of its members can run the active version. A leader then
 * transfers leadership to that successor, and a follower just exits. A leader that has the only process first
 * saves its state, if that is small. Otherwise every node may return with
 * another version, so the leader closes the active one, and the followers keep voting until it has.
 *
 * Nodes that stop at the same moment must not each rely on the other. A voter therefore counts as staying
 * only if it has reported that after it learnt of this node's stop. Of any two, at least one then sees the
 * other's announcement.
 */
import { isActiveVersion } from '../../core/types/app-version.js';
import { beginClose, hasQuorum, isServiceEnding, staying } from './close.js';
import { MAX_OVERTIME_MS } from './final-snapshot.js';
import {
  transition,
  unchanged,
  type Stop,
  type Transition,
  type UpgradeState,
  type View,
  type Voter,
} from './state.js';

/** How long a stopping node waits for the others to reply to its announcement. */
const REPLY_MS = 1_500;

/** How long a follower waits at least for a close to begin, which may need an election first. */
const CLOSE_BEGIN_MS = 3_000;

/** After its last chunk, the receiver still flushes and verifies a snapshot. */
const TRANSFER_STALL_MS = 15_000;

export const EXITED = { purpose: 'none', name: 'exited' } as const;

export function exit(state: UpgradeState): Transition {
  return transition(state, { phase: EXITED }, { type: 'exit' });
}

/**
 * Whether a stop continues after its limit, because the final snapshot is still being sent or fetched. A copy
 * that is abandoned begins again after the restart, while the service is down.
 */
export function hasOvertime({ phase, copy }: UpgradeState, { until_ms }: Stop, view: View): boolean {
  const is_sending = phase.purpose === 'stop' && phase.name === 'distributing';
  const is_progressing = view.now_ms < view.chunk_ms + TRANSFER_STALL_MS;
  return (
    (is_sending || copy?.is_over === false) && is_progressing && view.now_ms < until_ms + MAX_OVERTIME_MS
  );
}

/** The next step of a stopping node that is not closing. */
export function stepStop(state: UpgradeState, stop: Stop, view: View): Transition {
  if (view.is_transferring) return unchanged(state);
  return view.round === undefined
    ? stopFollower(state, stop, view)
    : stopLeader(state, stop, view, view.round);
}

function stopLeader(state: UpgradeState, stop: Stop, view: View, round: number): Transition {
  if (state.calls !== 'drained') {
    // A call can outlast `CLOSE_BEGIN_MS`, after which stopping followers wait only for a close that has begun.
    return view.closes && isServiceEnding(view) ? beginClose(state, view, round) : unchanged(state);
  }
  if (stop.transferred_in === round) return beginClose(state, view, round);
  // A standby has nothing to close, and neither has a node that takes no part.
  const has_version = view.closes && isActiveVersion(view.active, view.app.version);
  const successor = has_version ? successorOf(view) : view.voters.find(({ is_eligible }) => is_eligible);
  if (successor !== undefined) {
    if (has_version && mustSaveForSuccessor(view)) return beginClose(state, view, round);
    if (stop.is_prompt) return exit(state);
    const change = { stop: { ...stop, transferred_in: round } };
    return transition(state, change, { type: 'transfer', to: successor.index, drains_calls: false });
  }
  const may_get_one = staying(view).length >= view.needed_voters && staying(view).some(mayBeSuccessor);
  const is_waiting = has_version && may_get_one && view.now_ms - stop.began_ms < REPLY_MS;
  return is_waiting ? unchanged(state) : beginClose(state, view, round);
}

/**
 * With leader-only placement, a successor starts from the last snapshot. Its replay may take longer than its
 * own stop may, and the last state would then be lost to another version.
 */
function mustSaveForSuccessor({ is_everywhere, app, committed }: View): boolean {
  return !is_everywhere && app.ability === 'can-save' && app.is_small && app.saved < committed;
}

/** The voters that stay although they know of this node's stop; none if they are too few to continue. */
function committedToStay(view: View): Voter[] {
  const voters = staying(view).filter(({ is_informed }) => is_informed);
  return voters.length >= view.needed_voters ? voters : [];
}

function mayBeSuccessor({ is_eligible, files }: Voter): boolean {
  return is_eligible && files !== 'replaced';
}

function successorOf(view: View): Voter | undefined {
  return committedToStay(view).find(({ is_eligible, files }) => is_eligible && files === 'checked');
}

/** After its close, a stopping node exits. It first spares the voters that stay the leader timeout. */
export function stopAfterClose(state: UpgradeState, stop: Stop, view: View): Transition {
  if (view.is_transferring) return unchanged(state);
  const { round, closes } = view;
  if (stop.is_prompt) return exit(state);
  const next = committedToStay(view).find(({ is_eligible, standby }) => is_eligible || standby !== undefined);
  if (round === undefined || !closes || next === undefined || stop.released_in === round) return exit(state);
  const change = { stop: { ...stop, released_in: round } };
  return transition(state, change, { type: 'transfer', to: next.index, drains_calls: false });
}

function stopFollower(state: UpgradeState, stop: Stop, view: View): Transition {
  const { now_ms, voters, app } = view;
  const leader = voters.find(({ index }) => index === view.leader);
  const is_replaceable = isReplaceable(view);
  if (!is_replaceable && isNeededForClose(state, view, leader)) {
    const is_closing = voters.some(({ is_here, close }) => is_here && close?.is_closing === true);
    if (is_closing && stop.expected_ms !== now_ms) {
      return transition(state, { stop: { ...stop, expected_ms: now_ms } });
    }
    if (now_ms - stop.expected_ms < Math.max(CLOSE_BEGIN_MS, 3 * view.leader_timeout_ms)) {
      return unchanged(state);
    }
  }
  if (!is_replaceable && state.copy?.is_over === false) return unchanged(state);
  if (stop.has_saved || app.ability !== 'can-save' || app.saved >= view.committed) return exit(state);
  // A large state is saved only if the other nodes may not continue.
  if (!app.is_small && is_replaceable) return exit(state);
  const is_undecided = staying(view).some(({ is_informed }) => !is_informed);
  if (!app.is_small && is_undecided && now_ms - stop.began_ms < REPLY_MS) return unchanged(state);
  return transition(
    state,
    { phase: { purpose: 'restart', name: 'saving' }, stop: { ...stop, has_saved: true } },
    { type: 'save-final', until_ms: stop.until_ms, is_required: false },
  );
}

/** Whether the others continue without this follower, and one of them has a process of the active version. */
function isReplaceable(view: View): boolean {
  const { voters, self, active, leader, is_everywhere } = view;
  if (!voters.some(({ index }) => index === self)) return true;
  return committedToStay(view).some(
    ({ index, version, is_witness }) =>
      is_witness !== true && isActiveVersion(active, version) && (is_everywhere || index === leader),
  );
}

/** Whether a close may still need this follower's vote or disk. */
function isNeededForClose({ copy }: UpgradeState, view: View, leader: Voter | undefined): boolean {
  const { closes, active, voters } = view;
  if (!closes || !hasQuorum(view)) return false;
  const couldClose = ({ is_here, is_witness, close, version }: Voter): boolean =>
    is_here && is_witness !== true && close !== undefined && isActiveVersion(active, version);
  // The next leader may be this node.
  if (leader === undefined) return active !== undefined && voters.some(couldClose);
  // A leader with another version admits nothing, until it transfers leadership to a voter that stays.
  if (!couldClose(leader) && leader.close?.is_closing !== true) {
    return leader.close !== undefined && staying(view).some(couldClose);
  }
  const end = leader.is_informed && leader.close?.is_closing === true ? leader.close.closed : undefined;
  const has_copy = end !== undefined && copy?.end === end && copy.is_over;
  return !has_copy;
}
