import {
  NO_EPOCH,
  formatEpochCheck,
  parseResponse,
  formatPromotion,
  type Epochs,
} from '../common/log-entries.js';

/**
 * Decides on each node whether the managed program runs there, and when its output is released. R3 to R7
 * refer to the rules in docs/design/replication.md. `step` applies an event to the state and
 * returns effects, which the caller executes in order. It reads no clock and never waits.
 *
 * A node creates one state at startup and dispatches these events:
 *
 * - `session`: this node has a new log session. Every entry that it submits is bound to that session.
 * - `epoch`: the local replica has executed a `begin` action or loaded a snapshot. Other replicas are
 *   irrelevant.
 * - `members`: whether this node is the leader, and the eligible members with their sessions, best first,
 *   including this node. An eligible member is reachable, has the whole log, runs the same command and is not
 *   failing. Until the replicas have files, its own files must also be valid initial databases. Dispatched on
 *   every change.
 * - `prepared`, `unprepared`: `prepare` has succeeded, or cannot succeed for now, for example because the
 *   disk is full or the port is in use.
 * - `input`: the program or a command has received something: bytes (`has_bytes`), a connection or its end.
 * - `output`: the proxy has buffered bytes or the end of a connection under the increasing number `no`.
 * - `captured`: the result of `capture`. `chunks` is the number of chunks in the changeset, or 0 without a new
 *   commit. The caller retains the chunks for retries until the next `capture`.
 *   `blocked` means that the commits cannot be determined yet: the cycle releases no output and
 *   at most confirms the epoch. `is_latest`: nothing has been committed since the capture. `is_partial`: the
 *   chunks only stage data. They release no output, the program does not start, and the next capture follows at once.
 *   `is_idle`: the capture found nothing, and the caller dispatches `changed` at the next file system event.
 * - `changed`: the program's files may have changed.
 * - `answered`, `failed`: the outcome of an `request_id`, `send` or `promote`. A failed request may have taken effect,
 *   or may do so later. `is_latest` is as above.
 * - `move`: switch over to `to` with all commits, without waiting for a failover timeout. If `to` is this
 *   node, the program stops in the same way and no node is promoted. `is_shutdown`: this node stops without a
 *   successor, and need not finish a preparation or the first copy. See `isAbandoned`.
 * - `convert`: the epoch is for changesets, which only earlier releases write. Promote this node in one for a directory.
 * - `restart`: stop the running program and start it again in the same epoch. This does not count as a
 *   failure.
 * - `lost-track`: the program's commits can no longer be determined, for example after a missed commit.
 * - `ended`: the program and its whole process group have exited. Occurs once per `start`, even a failed one.
 * - `timer`: a `set-timer` has expired.
 *
 * The node must include the result of `isFailing` in its report to the other members.
 */
export type ProgramEvent =
  | { readonly type: 'session'; readonly session: number }
  | { readonly type: 'epoch'; readonly epochs: Epochs }
  | { readonly type: 'members'; readonly leads: boolean; readonly eligible: readonly Member[] }
  | { readonly type: 'prepared'; readonly epoch: number }
  | { readonly type: 'unprepared'; readonly epoch: number }
  | { readonly type: 'input'; readonly has_bytes: boolean }
  | { readonly type: 'output'; readonly no: number; readonly bytes: number }
  | {
      readonly type: 'captured';
      readonly request_id: number;
      readonly chunks: number | 'blocked';
      readonly is_latest: boolean;
      readonly is_partial?: boolean;
      readonly is_idle?: boolean;
    }
  | { readonly type: 'changed' }
  | {
      readonly type: 'answered';
      readonly request_id: number;
      readonly answer: string;
      readonly is_latest: boolean;
    }
  | { readonly type: 'failed'; readonly request_id: number }
  | { readonly type: 'move'; readonly to: Member; readonly is_shutdown?: boolean }
  | { readonly type: 'convert' }
  | { readonly type: 'restart' }
  | { readonly type: 'lost-track' }
  | { readonly type: 'ended' }
  | { readonly type: 'timer'; readonly timer: ProgramTimer };

type Captured = Extract<ProgramEvent, { type: 'captured' }>;

export type ProgramEffect =
  /**
   * Replace the program's files with the local replica, at its current or a later state. With `is_first`,
   * leave the files in place and capture them in full. Then wait until the program's port is free. Supersedes
   * an earlier `prepare`.
   */
  | { readonly type: 'prepare'; readonly epoch: number; readonly is_first: boolean }
  /** Start the program on the existing files. The proxy connects only to processes of this run. */
  | { readonly type: 'start' }
  /** Suspend or resume all processes of the program. This limits output that bypasses the proxy. */
  | { readonly type: 'freeze' }
  | { readonly type: 'thaw' }
  | { readonly type: 'kill' }
  /** Ask the program to exit, and kill it after a grace period. */
  | { readonly type: 'stop' }
  /** Capture the commits after those `confirmed`. The capture must start now and see every earlier commit. */
  | { readonly type: 'capture'; readonly request_id: number }
  /** Submit the epoch check `text` as a linearizable read-only request. */
  | { readonly type: 'check-epoch'; readonly request_id: number; readonly text: string }
  /** Submit chunk `chunk` (from 0) of the last captured changeset, with this epoch and sequence number. */
  | {
      readonly type: 'send';
      readonly request_id: number;
      readonly epoch: number;
      readonly no: number;
      readonly chunk: number;
      readonly is_last: boolean;
    }
  /** Submit `text`, the entry that starts a new epoch. */
  | { readonly type: 'promote'; readonly request_id: number; readonly text: string }
  /** The last captured changeset is replicated. */
  | { readonly type: 'confirmed' }
  /** Release the buffered output up to this number, in order. */
  | { readonly type: 'release'; readonly upto: number }
  /** Discard buffered output, close all connections to the program, and open none until `start`. */
  | { readonly type: 'disconnect' }
  | { readonly type: 'set-timer'; readonly timer: ProgramTimer; readonly after_ms: number }
  | { readonly type: 'clear-timer'; readonly timer: ProgramTimer };

/**
 * - `poll`: capture the commits that produced no output.
 * - `idle`: capture and check the epoch. It may expire early, so that the check accompanies a heartbeat.
 * - `retry`: repeat a failed request.
 * - `freeze`: the log has not confirmed the epoch in time.
 * - `failover`: the cluster has had no eligible primary for `FAILOVER_DELAY_MS`.
 * - `steady`: reset the failure count.
 * - `prepare`: try again to obtain the files and the port.
 */
export type ProgramTimer = 'poll' | 'idle' | 'retry' | 'freeze' | 'failover' | 'steady' | 'prepare';

export interface Member {
  readonly node: number;
  readonly session: number;
  /** Whether the member is promoted in an epoch for a directory, even if the log has none yet. */
  readonly is_directory?: true;
}

/**
 * The program is frozen if its epoch is unconfirmed for this long. A member that is unreachable for longer
 * (`FAILOVER_MS`) is ineligible.
 */
export const FREEZE_MS = 300;
const FAILOVER_MS = 400;

/** Scales both timeouts with the leader timeout, which is raised on slow machines. */
export function timeoutsFor(leader_timeout_ms: number): {
  readonly freeze_ms: number;
  readonly failover_ms: number;
} {
  const failover_ms = Math.max(FAILOVER_MS, leader_timeout_ms);
  return { freeze_ms: (failover_ms * FREEZE_MS) / FAILOVER_MS, failover_ms };
}

/** Gives a new leader time to receive the reports of all members. */
export const FAILOVER_DELAY_MS = 200;

/** After this many failures within `STEADY_MS`, the program fails over or its restart is delayed. */
const MAX_FAILURES = 3;
const STEADY_MS = 60_000;

/**
 * The obstacle is often temporary: a briefly suspended node on this machine resumes and stops its program.
 */
const PREPARE_RETRY_MS = 3_000;

type Stage =
  /** Waiting for an earlier run to exit. */
  | 'waiting'
  /** Obtaining the files and the port. */
  | 'preparing'
  /** The files or the port are unavailable for now. */
  | 'unprepared'
  /** Confirming that the epoch is current and the files are fully replicated. The program starts next. */
  | 'confirming'
  | 'running'
  /** The program is stopping, to be started again in this epoch. */
  | 'restarting'
  /** The program has failed too often. */
  | 'resting'
  /** The program is stopping for a switchover. */
  | 'leaving'
  /** The program has exited, and its last commits are being replicated. */
  | 'left';

/** The ID of an epoch check that no cycle waits for yet, or `confirmed` once it has succeeded. */
type EarlyCheck = number | 'confirmed' | undefined;

/** The state of an epoch in which this node is the primary. */
export interface PrimaryState {
  readonly epoch: number;
  readonly is_first: boolean;
  /** Whether the log has yet to accept the last chunk of the initial files. */
  is_copying: boolean;
  stage: Stage;
  /** The sequence number of the last accepted chunk. */
  no: number;
  /** The numbers of the last buffered output and of the last released output. */
  output: number;
  released: number;
  cycle: ReplicationCycle | undefined;
  /** Whether a capture is due even without buffered output. */
  is_due: boolean;
  /** The number of captures since the log last confirmed the epoch. */
  captures: number;
  /** Whether the last output needed only one epoch check. The next check then starts early. */
  is_reading: boolean;
  /** The epoch check that started after the last input, until a cycle takes it. */
  input_check: EarlyCheck;
  /** Whether `freeze` is in effect. It also applies to commands that run while the program does not. */
  is_frozen: boolean;
  /** The target of a requested switchover. */
  target: Member | undefined;
  /** Whether the node stops without a successor. */
  is_shutdown: boolean;
}

export interface ProgramState {
  readonly node: number;
  /** The number of databases configured on this node. */
  readonly files: number;
  readonly freeze_ms: number;
  session: number;
  /** The epoch state of the local replica. */
  epochs: Epochs;
  /** The last epoch in which this node was the primary. */
  last_primary_epoch: number;
  leads: boolean;
  eligible: readonly Member[];
  /** Defined while this node considers itself the primary. */
  primary: PrimaryState | undefined;
  program: 'none' | 'running' | 'frozen' | 'dying';
  /** The number of local failures since the `steady` timer was set. */
  failures: number;
  /** Whether `prepare` failed recently. */
  is_unprepared: boolean;
  /** The ID of the last capture or log request. */
  last_request_id: number;
  /** The pending request to promote a member. */
  promotion: (Member & { readonly request_id: number; readonly epoch: number }) | undefined;
  awaits_failover: boolean;
}

export function newProgramState(node: number, { files = 1, freeze_ms = FREEZE_MS } = {}): ProgramState {
  return {
    node,
    files,
    freeze_ms,
    session: 0,
    epochs: NO_EPOCH,
    last_primary_epoch: 0,
    leads: false,
    eligible: [],
    primary: undefined,
    program: 'none',
    failures: 0,
    is_unprepared: false,
    last_request_id: 0,
    promotion: undefined,
    awaits_failover: false,
  };
}

/** Applies `event` to `state` and returns the effects to execute. */
export function step(state: ProgramState, event: ProgramEvent): ProgramEffect[] {
  const out: ProgramEffect[] = [];
  handle(state, out, event);
  advancePrimary(state, out);
  watchPrimary(state, out);
  return out;
}

function handle(state: ProgramState, out: ProgramEffect[], event: ProgramEvent): void {
  const { primary } = state;
  switch (event.type) {
    case 'session':
      state.session = event.session;
      return;
    case 'epoch':
      state.epochs = event.epochs;
      return onEpoch(state, out, event.epochs);
    case 'members':
      state.leads = event.leads;
      state.eligible = event.eligible;
      return;
    case 'prepared':
      if (primary?.stage !== 'preparing' || primary.epoch !== event.epoch) return;
      primary.stage = 'confirming';
      state.is_unprepared = false;
      return;
    case 'unprepared':
      if (primary?.stage !== 'preparing' || primary.epoch !== event.epoch) return;
      primary.stage = 'unprepared';
      state.is_unprepared = true;
      out.push({ type: 'set-timer', timer: 'prepare', after_ms: PREPARE_RETRY_MS });
      return;
    case 'input':
      if (primary !== undefined) onInput(state, out, primary, event.has_bytes);
      return;
    case 'output':
      if (primary !== undefined) onOutput(primary, event.no, event.bytes);
      return;
    case 'captured':
      return onFound(state, out, event);
    case 'changed':
      if (primary !== undefined) out.push({ type: 'set-timer', timer: 'poll', after_ms: POLL_INTERVAL_MS });
      return;
    case 'move':
      if (primary === undefined) return;
      primary.target = event.to;
      primary.is_shutdown ||= event.is_shutdown === true;
      return;
    case 'convert':
      if (primary?.stage === 'preparing' && state.promotion === undefined) {
        promote(state, out, { node: state.node, session: state.session, is_directory: true });
      }
      return;
    case 'restart':
      if (primary?.stage !== 'running') return;
      primary.stage = 'restarting';
      out.push({ type: 'stop' });
      return;
    case 'answered':
      return onResponse(state, out, event);
    case 'failed':
      return onFailed(state, out, event.request_id);
    case 'lost-track':
      if (primary === undefined) return;
      countFailures(state, out, 1);
      return endEpoch(state, out);
    case 'ended':
      return onEnded(state, out);
    case 'timer':
      return onTimer(state, out, event.timer);
  }
}

/* --- Choice of the primary --- */

/**
 * R3: only the local replica can make this node the primary. An epoch from before a restart of the node has
 * another session and is never resumed.
 */
function onEpoch(state: ProgramState, out: ProgramEffect[], epochs: Epochs): void {
  const { primary, node, session } = state;
  if (primary !== undefined && epochs.epoch > primary.epoch) endEpoch(state, out);
  const is_mine = epochs.node === node && epochs.session === session;
  if (!is_mine || epochs.epoch <= state.last_primary_epoch) return;
  state.last_primary_epoch = epochs.epoch;
  state.primary = {
    epoch: epochs.epoch,
    is_first: !epochs.has_files,
    is_copying: !epochs.has_files,
    stage: 'waiting',
    no: 0,
    output: 0,
    released: 0,
    cycle: undefined,
    is_due: false,
    captures: 0,
    is_reading: false,
    input_check: undefined,
    is_frozen: false,
    target: undefined,
    is_shutdown: false,
  };
}

/** R6: discards the buffered output and kills the program. */
function endEpoch(state: ProgramState, out: ProgramEffect[]): void {
  state.primary = undefined;
  out.push({ type: 'disconnect' });
  for (const timer of ['poll', 'idle', 'retry', 'freeze'] as const) out.push({ type: 'clear-timer', timer });
  if (state.program === 'none' || state.program === 'dying') return;
  state.program = 'dying';
  out.push({ type: 'kill' });
}

/** Schedules a failover while the primary is ineligible or has abandoned its epoch. */
function watchPrimary(state: ProgramState, out: ProgramEffect[]): void {
  if (!isPrimaryMissing(state)) {
    if (state.awaits_failover) out.push({ type: 'clear-timer', timer: 'failover' });
    state.awaits_failover = false;
    return;
  }
  if (state.awaits_failover || state.promotion !== undefined) return;
  state.awaits_failover = true;
  out.push({ type: 'set-timer', timer: 'failover', after_ms: FAILOVER_DELAY_MS });
}

function isPrimaryMissing(state: ProgramState): boolean {
  const { leads, eligible, epochs } = state;
  const holds = ({ node, session }: Member): boolean => node === epochs.node && session === epochs.session;
  const has_given_up =
    holds(state) && state.primary === undefined && state.last_primary_epoch === epochs.epoch;
  return has_given_up || (leads && eligible.length > 0 && !eligible.some(holds));
}

function promoteBest(state: ProgramState, out: ProgramEffect[]): void {
  const [best] = state.eligible;
  state.awaits_failover = false;
  if (!isPrimaryMissing(state)) return;
  promote(state, out, (state.leads && best) || state);
}

function promote(state: ProgramState, out: ProgramEffect[], member: Member): void {
  const { node, session } = member;
  const { has_tree, has_files, is_directory } = state.epochs;
  // Until the log has a directory, a member of an earlier release can continue with changesets.
  const format =
    (member.is_directory ?? has_tree ?? (!has_files && is_directory)) === true &&
    ({ entry_format: 'tree' } as const);
  const epoch = state.epochs.epoch + 1;
  const files = epoch === 1 ? state.files : state.epochs.files;
  const request_id = ++state.last_request_id;
  state.promotion = { request_id, epoch, node, session };
  out.push({
    type: 'promote',
    request_id,
    text: formatPromotion({ epoch, node, session, files, ...format }),
  });
}

/* --- Program lifecycle --- */

/** Takes the next step towards starting the program, and starts a replication cycle if one is needed. */
function advancePrimary(state: ProgramState, out: ProgramEffect[]): void {
  const { primary, program } = state;
  if (primary === undefined) return;
  // R7: the output and writes of an earlier run belong to no current epoch.
  if (primary.stage === 'waiting' && program === 'none') {
    primary.stage = 'preparing';
    out.push({ type: 'prepare', epoch: primary.epoch, is_first: primary.is_first });
  }
  // There is no capture to respond to a capture yet, but its first notice can overtake the end of the preparation.
  if (!isPrepared(primary) || isAbandoned(primary)) return;
  if (primary.target !== undefined) leave(state, out, primary);
  if (
    primary.cycle === undefined &&
    (primary.stage === 'confirming' || primary.is_due || hasBufferedOutput(primary))
  ) {
    capture(state, out, primary);
  }
}

/** Whether the epoch has its capture. Before that, its program has not run. */
function isPrepared({ stage }: PrimaryState): boolean {
  return stage !== 'waiting' && stage !== 'preparing' && stage !== 'unprepared';
}

/**
 * Whether a shutdown need not wait for the end of the epoch. It waits for a cycle that may complete the first
 * copy, because the marker must then record the files so that an offline edit is detected.
 */
export function isAbandoned(primary: PrimaryState): boolean {
  const { is_shutdown, is_copying, cycle } = primary;
  const may_complete = cycle !== undefined && !(cycle.type === 'send' && cycle.is_partial);
  return is_shutdown && (!isPrepared(primary) || (is_copying && !may_complete));
}

/** Prepares a switchover: stops the program, then replicates its remaining commits. */
function leave({ program }: ProgramState, out: ProgramEffect[], primary: PrimaryState): void {
  if (primary.stage === 'running') {
    primary.stage = 'leaving';
    out.push({ type: 'stop' });
  }
  if (program !== 'none' || (primary.stage !== 'leaving' && primary.stage !== 'resting')) return;
  primary.stage = 'left';
  primary.is_due = true;
}

function onFound(state: ProgramState, out: ProgramEffect[], found: Captured): void {
  const { primary } = state;
  const cycle = primary?.cycle;
  if (primary === undefined || cycle?.request_id !== found.request_id) return;
  onCaptured(state, out, primary, found);
  const is_empty = cycle.is_last && primary.cycle === undefined && !isStaging(found);
  if (!is_empty || primary.target === undefined || state.promotion !== undefined) return;
  if (primary.target.node === state.node && !primary.target.is_directory) endEpoch(state, out);
  else promote(state, out, primary.target);
}

function isStaging({ chunks, is_partial }: Captured): boolean {
  return is_partial === true && chunks !== 'blocked';
}

function startProgram(state: ProgramState, out: ProgramEffect[], primary: PrimaryState): void {
  primary.is_copying = false;
  primary.stage = hasFailed(state) ? 'resting' : 'running';
  if (primary.stage === 'resting') return;
  state.program = 'running';
  out.push({ type: 'start' });
}

/** A program that exits by itself is restarted in the same epoch on its own files, as on a single machine. */
function onEnded(state: ProgramState, out: ProgramEffect[]): void {
  const { primary } = state;
  state.program = 'none';
  if (primary?.stage === 'running') countFailures(state, out, 1);
  else if (primary?.stage !== 'restarting') return;
  primary.stage = 'confirming';
}

function countFailures(state: ProgramState, out: ProgramEffect[], more: number): void {
  if (state.failures === 0) out.push({ type: 'set-timer', timer: 'steady', after_ms: STEADY_MS });
  state.failures += more;
}

/** Whether an orderly shutdown is in progress, which a promotion of another member would interrupt. */
export function isLeaving({ primary }: ProgramState): boolean {
  return primary?.stage === 'leaving' || primary?.stage === 'left';
}

/** Whether another node should be preferred as the primary. */
export function isFailing(state: ProgramState): boolean {
  return state.is_unprepared || hasFailed(state) || hasOtherFiles(state);
}

/** Whether this node was started with a different number of databases than the log has. */
export function hasOtherFiles({ epochs, files }: ProgramState): boolean {
  return (databasesIn(epochs) ?? files) !== files;
}

/** The number of databases that the log has fixed, if it has. */
export function databasesIn({
  epoch,
  files,
  has_files,
  has_tree,
  is_directory,
  databases,
}: Epochs): number | undefined {
  if (has_tree) return databases;
  return epoch === 0 || (is_directory && !has_files) ? undefined : files;
}

/** Whether the program has failed here so often that restarts are suspended. */
export function hasFailed({ failures }: ProgramState): boolean {
  return failures >= MAX_FAILURES;
}

/* --- Log responses and timers --- */

function onResponse(
  state: ProgramState,
  out: ProgramEffect[],
  { request_id, answer: text, is_latest }: Extract<ProgramEvent, { type: 'answered' }>,
): void {
  const { primary, promotion } = state;
  const answer = parseResponse(text);
  if (promotion?.request_id === request_id) state.promotion = undefined;
  if (primary === undefined) return;
  const is_later = answer?.type === 'superseded' && answer.epoch > primary.epoch;
  if (is_later) return endEpoch(state, out);
  if (!isAwaited(primary, request_id)) return;
  const is_over = answer?.type !== 'accepted' || answer.epoch !== primary.epoch;
  if (is_over) return endEpoch(state, out);
  onAccepted(state, out, primary, is_latest);
}

/** The log has confirmed the epoch and accepted the chunk, if one was sent. */
function onAccepted(
  state: ProgramState,
  out: ProgramEffect[],
  primary: PrimaryState,
  is_latest: boolean,
): void {
  const grace_ms = primary.cycle?.is_idle === true ? IDLE_GRACE_MS : 0;
  out.push({ type: 'set-timer', timer: 'freeze', after_ms: state.freeze_ms + grace_ms });
  if (primary.is_frozen) {
    primary.is_frozen = false;
    if (state.program === 'frozen') state.program = 'running';
    out.push({ type: 'thaw' });
  }
  const { cycle } = primary;
  onAcknowledged(state, out, primary, is_latest);
  if (primary.stage === 'confirming' && primary.cycle === undefined && cycle?.is_partial === false) {
    startProgram(state, out, primary);
  }
}

/** The outcome of the request is unknown. The epoch continues until the log reports its end. */
function onFailed(state: ProgramState, out: ProgramEffect[], request_id: number): void {
  const { primary, promotion } = state;
  if (promotion?.request_id === request_id) state.promotion = undefined;
  if (primary === undefined || !isAwaited(primary, request_id)) return;
  scheduleRetry(out, primary);
}

function onTimer(state: ProgramState, out: ProgramEffect[], timer: ProgramTimer): void {
  const { primary } = state;
  switch (timer) {
    case 'poll':
      if (primary !== undefined) primary.is_due = true;
      return;
    case 'idle':
      if (primary === undefined) return;
      primary.is_due = true;
      primary.captures = CAPTURES_PER_EPOCH_CHECK;
      return;
    case 'retry':
      if (primary !== undefined) retry(state, out, primary);
      return;
    case 'freeze':
      if (primary === undefined || primary.is_frozen) return;
      primary.is_frozen = true;
      if (state.program === 'running') state.program = 'frozen';
      out.push({ type: 'freeze' });
      return;
    case 'failover':
      return promoteBest(state, out);
    case 'steady':
      state.failures = 0;
      if (primary?.stage === 'resting') primary.stage = 'confirming';
      return;
    case 'prepare':
      state.is_unprepared = false;
      if (primary?.stage === 'unprepared') primary.stage = 'waiting';
  }
}

/**
 * One cycle of polling for commits and then replicating them, or checking the epoch if there are none (R4).
 * Output is buffered until the cycle that covers it completes. At most one cycle is in progress; output and
 * commits that occur meanwhile share the next one.
 */
export interface ReplicationCycle {
  /** The last output that the cycle covers. */
  output: number;
  /** Whether the capture could not determine the commits. The cycle then only confirms the epoch. */
  is_blocked: boolean;
  /** Whether the changeset continues in the next cycle. */
  is_partial: boolean;
  /** Whether the cycle covers no output, and `changed` will report the next commit. */
  is_idle: boolean;
  type: 'capture' | 'check-epoch' | 'send';
  /** The ID of the pending request; undefined between a failure and the retry. */
  request_id: number | undefined;
  /** The epoch check that started with the capture, or after the last input before it. */
  early_check: EarlyCheck;
  /** The index of the chunk being sent, out of `chunks`. */
  chunk: number;
  chunks: number;
  /** Whether the program had exited for a switchover before the cycle started. */
  readonly is_last: boolean;
  /** The outputs after `output` and up to this number are only ends of connections. */
  ends: number;
}

/** Polling replicates commits that produce no output. */
const POLL_INTERVAL_MS = 50;

/** A primary checks its epoch after this many empty captures. */
const CAPTURES_PER_EPOCH_CHECK = 2;

/** After an idle cycle, the next capture and epoch check follow within this time, the default heartbeat interval. */
export const IDLE_CHECK_MS = 200;

/** The check after an idle cycle starts this much later than others, so it may also complete this much later. */
export const IDLE_GRACE_MS = IDLE_CHECK_MS - CAPTURES_PER_EPOCH_CHECK * POLL_INTERVAL_MS;

/** The delay before a failed log request is retried. */
const RETRY_MS = 50;

/**
 * R4: a check that follows all input shows that no later epoch had begun when the clients sent their requests.
 * It can therefore run while the program computes the response.
 */
function onInput(state: ProgramState, out: ProgramEffect[], primary: PrimaryState, has_bytes: boolean): void {
  // More input usually follows a second piece, and each would start a check in vain.
  if (has_bytes && primary.input_check !== undefined) primary.is_reading = false;
  primary.input_check = undefined;
  if (!has_bytes || !primary.is_reading || primary.stage !== 'running' || primary.cycle !== undefined) return;
  const request_id = (primary.input_check = ++state.last_request_id);
  out.push({ type: 'check-epoch', request_id, text: formatEpochCheck(primary.epoch) });
}

function onOutput(primary: PrimaryState, no: number, bytes: number): void {
  primary.output = no;

  const { cycle } = primary;
  if (bytes === 0 && cycle?.ends === no - 1) cycle.ends = no;
}

function hasBufferedOutput({ output, released }: PrimaryState): boolean {
  return output > released;
}

/** Whether there is output that the current cycle does not cover. Only then does `is_latest` matter. */
export function hasOutputSinceCapture(primary: PrimaryState | undefined): boolean {
  return primary?.cycle !== undefined && primary.output > primary.cycle.output;
}

/** R4: the capture follows the buffering of the output, and the log request follows all input before that. */
function capture(state: ProgramState, out: ProgramEffect[], primary: PrimaryState): void {
  const { output } = primary;
  const is_last = primary.stage === 'left';
  const expects_read = primary.is_reading && primary.stage === 'running' && hasBufferedOutput(primary);
  const { input_check } = primary;
  const early_check = expects_read ? (input_check ?? ++state.last_request_id) : undefined;
  const request_id = ++state.last_request_id;
  primary.input_check = undefined;
  primary.is_due = false;
  primary.cycle = {
    type: 'capture',
    request_id,
    early_check,
    output,
    is_blocked: false,
    is_partial: false,
    is_idle: false,
    chunk: 0,
    chunks: 0,
    is_last,
    ends: output,
  };
  out.push({ type: 'capture', request_id });
  if (typeof early_check === 'number' && input_check === undefined) {
    out.push({ type: 'check-epoch', request_id: early_check, text: formatEpochCheck(primary.epoch) });
  }
}

/**
 * Continues the cycle with the result of its capture. With `is_latest` nothing was committed since, so the cycle
 * also covers the output buffered meanwhile. Most programs write a response in two or three pieces,
 * microseconds apart.
 */
function onCaptured(
  state: ProgramState,
  out: ProgramEffect[],
  primary: PrimaryState,
  captured: Captured,
): void {
  const { chunks, is_latest, is_partial = false } = captured;
  if (primary.cycle === undefined) return;
  const { output } = primary;
  const is_blocked = chunks === 'blocked' || is_partial;
  primary.is_due ||= is_partial;
  const { cycle } = primary;
  cycle.is_blocked = is_blocked;
  cycle.is_partial = is_partial;
  const has_later_bytes = is_latest && cycle.ends < output;
  if (is_latest) cycle.output = cycle.ends = output;
  const is_waiting = !is_blocked && cycle.output > primary.released;
  if (is_waiting) primary.is_reading = chunks === 0 && !has_later_bytes;
  if (chunks !== 'blocked' && chunks > 0) {
    cycle.chunks = chunks;
    return sendChunk(state, out, primary, cycle);
  }
  const is_confirmed = ++primary.captures < CAPTURES_PER_EPOCH_CHECK && primary.stage !== 'confirming';
  if (!is_waiting && (is_confirmed || (cycle.is_last && !isStaging(captured)))) return endCycle(out, primary);
  cycle.type = 'check-epoch';
  cycle.is_idle = captured.is_idle === true && !is_blocked && !is_waiting && primary.stage === 'running';
  const early_check = has_later_bytes ? undefined : cycle.early_check;
  if (early_check === 'confirmed') return onAcknowledged(state, out, primary, false);
  cycle.request_id = early_check ?? ++state.last_request_id;
  if (early_check === undefined) {
    out.push({ type: 'check-epoch', request_id: cycle.request_id, text: formatEpochCheck(primary.epoch) });
  }
}

function sendChunk(
  state: ProgramState,
  out: ProgramEffect[],
  primary: PrimaryState,
  cycle: ReplicationCycle,
): void {
  const { chunk, chunks } = cycle;
  const request_id = (cycle.request_id = ++state.last_request_id);
  cycle.type = 'send';
  out.push({
    type: 'send',
    request_id,
    epoch: primary.epoch,
    no: primary.no + 1,
    chunk,
    is_last: chunk === chunks - 1 && !cycle.is_partial,
  });
}

/**
 * Whether `request_id` is the pending log request. A late response to a failed request is invalid for a later one.
 */
function isAwaited({ cycle, input_check }: PrimaryState, request_id: number): boolean {
  if (cycle === undefined) return input_check === request_id;
  return (cycle.type === 'capture' ? cycle.early_check : cycle.request_id) === request_id;
}

/**
 * Continues the cycle after the log has accepted its request. The end of a connection reveals only that the
 * earlier commits happened, so it needs no later epoch check if nothing was committed since the capture
 * (`is_latest`).
 */
function onAcknowledged(
  state: ProgramState,
  out: ProgramEffect[],
  primary: PrimaryState,
  is_latest: boolean,
): void {
  const { cycle } = primary;
  primary.captures = 0;
  if (cycle === undefined) return void (primary.input_check = 'confirmed');
  if (cycle.type === 'capture') return void (cycle.early_check = 'confirmed');
  if (cycle.type === 'send') {
    primary.no++;
    if (++cycle.chunk < cycle.chunks) return sendChunk(state, out, primary, cycle);
  }
  const upto = is_latest ? cycle.ends : cycle.output;
  if (!cycle.is_blocked && upto > primary.released) {
    primary.released = upto;
    out.push({ type: 'release', upto });
  }
  // Under load, more output arrives during the capture, and an early check would not cover it.
  if (hasBufferedOutput(primary)) primary.is_reading = false;
  if (cycle.type === 'send') out.push({ type: 'confirmed' });
  endCycle(out, primary);
  primary.is_due ||= primary.stage === 'left';
}

function endCycle(out: ProgramEffect[], primary: PrimaryState): void {
  if (primary.cycle?.is_idle === true) {
    out.push({ type: 'set-timer', timer: 'idle', after_ms: IDLE_CHECK_MS });
  } else out.push({ type: 'set-timer', timer: 'poll', after_ms: POLL_INTERVAL_MS });
  primary.cycle = undefined;
}

function scheduleRetry(out: ProgramEffect[], primary: PrimaryState): void {
  primary.is_reading = false;
  if (primary.cycle === undefined) return void (primary.input_check = undefined);
  if (primary.cycle.type === 'capture') return void (primary.cycle.early_check = undefined);
  primary.cycle.request_id = undefined;
  out.push({ type: 'set-timer', timer: 'retry', after_ms: RETRY_MS });
}

/**
 * An epoch check restarts with a new capture, which covers all output buffered by now. A chunk is resent
 * unchanged under the same number, because the log may already have accepted it.
 */
function retry(state: ProgramState, out: ProgramEffect[], primary: PrimaryState): void {
  const { cycle } = primary;
  if (cycle === undefined || cycle.request_id !== undefined) return;
  if (cycle.type === 'check-epoch') capture(state, out, primary);
  else sendChunk(state, out, primary, cycle);
}
