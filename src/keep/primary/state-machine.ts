import { NO_EPOCH, formatEpochCheck, parseResponse, formatHold, type Epochs } from '../common/log-entries.js';
import { mutants } from '../common/mutants.js';

/**
 * Decides on each node whether the kept program runs there, and when it is heard (docs/explanation/sqlite-replication.md, by whose numbers R3 to R7 the rules
 * are named here). `step` takes the state of a node's holder and an event, changes the state, and returns effects, which are carried
 * out in their order. It reads no clock and waits for nothing.
 *
 * A node makes one holder when it starts, and tells it of
 *
 * - `session`: the session of this node with the log, when there is another one. All that a holder has logged goes by that session.
 * - `epoch`: this node's copy has carried out the deed `begin`, or was loaded. Copies of other nodes have no say in it.
 * - `members`: whether this node leads, and who could run the program, the best first: members that are heard, have the whole log, run
 *   with the same command, and aren't failing, each with its session. This node belongs to them like the others. To be told at each
 *   change; until the copies have files, only members are able with whose own files the program may begin.
 * - `prepared`: what `prepare` has asked for is there. `unprepared`: it can't be had here for now, as the disk is full, or another program
 *   has the port.
 * - `said`: bytes of the program were read, or the end of one of its connections, and wait under the number `no`, which grows.
 * - `looked`: what `look` has found: so many parts of a change, each no longer than `MAX_CONTENT_LENGTH`; 0: no new commit. The node
 *   keeps them until the next `look`, as each may have to be sent again. `is_latest`: nothing was committed since, up to now.
 * - `answered`, `failed`: how an `ask`, `send` or `call` has ended. After `failed` it may have happened, or may happen later. `is_latest`: as above.
 * - `move`: another node is to go on with the program, with all that it has committed; nobody waits for its silence then. If `to` is this node
 *   itself, the program ends in the same way, and nobody is called.
 * - `lost-track`: nobody can say any more what the program has committed; a missed commit is one reason.
 * - `ended`: the program has ended, and no process of its group is left. It comes once for each `start`, also if that has failed.
 * - `timer`: the time of a `set-timer` is over.
 *
 * What `isFailing` says belongs into what this node tells other members.
 */
export type ProgramEvent =
  | { readonly type: 'session'; readonly session: number }
  | { readonly type: 'epoch'; readonly epochs: Epochs }
  | { readonly type: 'members'; readonly leads: boolean; readonly eligible: readonly Member[] }
  | { readonly type: 'prepared'; readonly epoch: number }
  | { readonly type: 'unprepared'; readonly epoch: number }
  | { readonly type: 'output'; readonly no: number; readonly bytes: number }
  | {
      readonly type: 'polled';
      readonly ask: number;
      readonly parts: number | 'blocked';
      readonly is_latest: boolean;
    }
  | { readonly type: 'answered'; readonly ask: number; readonly answer: string; readonly is_latest: boolean }
  | { readonly type: 'failed'; readonly ask: number }
  | { readonly type: 'move'; readonly to: Member }
  | { readonly type: 'restart' }
  | { readonly type: 'lost-track' }
  | { readonly type: 'ended' }
  | { readonly type: 'timer'; readonly timer: ProgramTimer };

export type ProgramEffect =
  /**
   * Put this node's copy, as it is now or later, in the place of all files that the program has left; or with `is_first` leave the
   * files as they are, and begin to follow them from nothing. Wait until the program's port is free. Takes the place of an earlier
   * `prepare`.
   */
  | { readonly type: 'prepare'; readonly epoch: number; readonly is_first: boolean }
  /** Start the program with the files that are there. The front speaks with processes of this start only. */
  | { readonly type: 'start' }
  /** Stop all processes of the program where they are, and have them go on. For those to whom it speaks past the front. */
  | { readonly type: 'freeze' }
  | { readonly type: 'thaw' }
  | { readonly type: 'kill' }
  /** Tell the program to end, and kill it if it takes too long. */
  | { readonly type: 'stop' }
  /** Look for commits after those that were `confirmed`. It must begin now, and see all that was committed before. */
  | { readonly type: 'poll'; readonly ask: number }
  /** Read beside the log, linearizably: `text` asks it whether an epoch lasts. */
  | { readonly type: 'ask'; readonly ask: number; readonly text: string }
  /** Log a part of what was found last, counted from 0, with this epoch and number. */
  | {
      readonly type: 'send';
      readonly ask: number;
      readonly epoch: number;
      readonly no: number;
      readonly part: number;
      readonly is_last: boolean;
    }
  /** Log `text`, by which another epoch begins. */
  | { readonly type: 'call'; readonly ask: number; readonly text: string }
  /** All that was found last counts, and may be copied into the database file. */
  | { readonly type: 'confirmed' }
  /** What waits up to this number leaves, in its order. */
  | { readonly type: 'release'; readonly upto: number }
  /** Drop what waits, cut all connections to the program, and take no new ones; `start` takes them again. */
  | { readonly type: 'disconnect' }
  | { readonly type: 'set-timer'; readonly timer: ProgramTimer; readonly after_ms: number }
  | { readonly type: 'clear-timer'; readonly timer: ProgramTimer };

/**
 * `look`: commits are looked for though the program has said nothing. `again`: a request that failed is repeated. `doubt`: the log has
 * not confirmed the epoch for long. `takeover`: nobody able has held for long. `steady`: failures of the program are forgotten. `able`: what
 * was in the way of its files or its port may be gone.
 */
export type ProgramTimer = 'poll' | 'retry' | 'freeze' | 'failover' | 'steady' | 'prepare';

export interface Member {
  readonly node: number;
  readonly session: number;
}

/** A program whose epoch wasn't confirmed for so long is frozen; a member that was silent for longer isn't able to run it. */
export const FREEZE_MS = 300;
const FAILOVER_MS = 400;

/** Both, where leaders have so much time: on slow machines they get more, and so do programs. */
export function timeoutsFor(leader_timeout_ms: number): {
  readonly freeze_ms: number;
  readonly failover_ms: number;
} {
  const failover_ms = Math.max(FAILOVER_MS, leader_timeout_ms);
  return { freeze_ms: (failover_ms * FREEZE_MS) / FAILOVER_MS, failover_ms };
}

/** A node that has just begun to lead may not have heard from everybody yet. */
export const FAILOVER_DELAY_MS = 200;

/** A program that has failed so often within that time is left to another node, or has a rest. */
const MAX_FAILURES = 3;
const STEADY_MS = 60_000;

/** What is in the way of its files or its port may be gone soon: a node on this machine that was stopped for a moment goes on, and ends its program. */
const PREPARE_RETRY_MS = 3_000;

type Stage =
  /** For the end of an earlier program. */
  | 'waiting'
  /** The files and the port. */
  | 'preparing'
  /** They can't be had for now. */
  | 'unprepared'
  /** That the epoch lasts, and that the log has all that is in the files. Then the program is started. */
  | 'confirming'
  | 'running'
  /** The program is stopping, to be started again in this epoch. */
  | 'restarting'
  /** The program has failed too often. */
  | 'resting'
  /** It was told to end, as another node is to go on with it. */
  | 'leaving'
  /** It has ended, and the log gets the rest. */
  | 'left';

/** An epoch that this node holds. */
export interface PrimaryState {
  readonly epoch: number;
  readonly is_first: boolean;
  stage: Stage;
  /** Number of the last part that counts. */
  no: number;
  /** The last number under which something waits, and the bytes of all that was said. */
  output: number;
  released: number;
  round: SyncRound | undefined;
  /** Commits are to be looked for though nothing waits. */
  is_due: boolean;
  /** Looks since the log was asked last. */
  polls: number;
  /** Who goes on with the program, if somebody wants that. */
  target: Member | undefined;
}

export interface ProgramState {
  readonly node: number;
  /** How many databases the program has here. */
  readonly files: number;
  readonly freeze_ms: number;
  session: number;
  /** As this node's copy has them. */
  epochs: Epochs;
  /** The last epoch that this node has held. */
  last_held: number;
  leads: boolean;
  eligible: readonly Member[];
  /** The epoch that this node holds, as far as it has heard. */
  primary: PrimaryState | undefined;
  program: 'none' | 'running' | 'frozen' | 'dying';
  /** How often the program has failed here within the time of `steady`. */
  failures: number;
  /** Whether its files or its port could not be had here a moment ago. */
  is_unprepared: boolean;
  /** The number of the last request to the log. */
  asks: number;
  /** The request by which this node has called a holder. */
  call: (Member & { readonly ask: number; readonly epoch: number }) | undefined;
  awaits_failover: boolean;
}

export function newProgramState(node: number, { files = 1, freeze_ms = FREEZE_MS } = {}): ProgramState {
  return {
    node,
    files,
    freeze_ms,
    session: 0,
    epochs: NO_EPOCH,
    last_held: 0,
    leads: false,
    eligible: [],
    primary: undefined,
    program: 'none',
    failures: 0,
    is_unprepared: false,
    asks: 0,
    call: undefined,
    awaits_failover: false,
  };
}

/** What follows from an event. */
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
    case 'output':
      if (primary !== undefined) onOutput(primary, event.no, event.bytes);
      return;
    case 'polled':
      return onFound(state, out, event);
    case 'move':
      if (primary !== undefined) primary.target = event.to;
      return;
    case 'restart':
      if (primary?.stage !== 'running') return;
      primary.stage = 'restarting';
      out.push({ type: 'stop' });
      return;
    case 'answered':
      return onResponse(state, out, event);
    case 'failed':
      return onFailed(state, out, event.ask);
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

/* --- who holds ----------------------------------------------------------------------------------------------------- */

/** R3: only this node's own copy says that it holds. An epoch of an earlier life has another session, and is nobody's. */
function onEpoch(state: ProgramState, out: ProgramEffect[], epochs: Epochs): void {
  const { primary, node, session } = state;
  if (primary !== undefined && epochs.epoch > primary.epoch) endEpoch(state, out);
  const isMine = epochs.node === node && (epochs.session === session || mutants.earlier_life_holds);
  if (!isMine || epochs.epoch <= state.last_held) return;
  state.last_held = epochs.epoch;
  state.primary = {
    epoch: epochs.epoch,
    is_first: !epochs.has_files || mutants.own_files_read,
    stage: 'waiting',
    no: 0,
    output: 0,
    released: 0,
    round: undefined,
    is_due: false,
    polls: 0,
    target: undefined,
  };
}

/** R6: nothing that waits is ever said, and the program ends. */
function endEpoch(state: ProgramState, out: ProgramEffect[]): void {
  state.primary = undefined;
  out.push({ type: 'disconnect' });
  for (const timer of ['poll', 'retry', 'freeze'] as const) out.push({ type: 'clear-timer', timer });
  if (state.program === 'none' || state.program === 'dying') return;
  state.program = 'dying';
  out.push({ type: 'kill' });
}

/** Another holder is called when the present one has not been able to run the program for a while, or has given it up. */
function watchPrimary(state: ProgramState, out: ProgramEffect[]): void {
  if (!isPrimaryMissing(state)) {
    if (state.awaits_failover) out.push({ type: 'clear-timer', timer: 'failover' });
    state.awaits_failover = false;
    return;
  }
  if (state.awaits_failover || state.call !== undefined) return;
  state.awaits_failover = true;
  out.push({ type: 'set-timer', timer: 'failover', after_ms: FAILOVER_DELAY_MS });
}

function isPrimaryMissing(state: ProgramState): boolean {
  const { leads, eligible, epochs } = state;
  const holds = ({ node, session }: Member): boolean => node === epochs.node && session === epochs.session;
  const hasGivenUp = holds(state) && state.primary === undefined && state.last_held === epochs.epoch;
  return hasGivenUp || (leads && eligible.length > 0 && !eligible.some(holds));
}

function promoteBest(state: ProgramState, out: ProgramEffect[]): void {
  const [best] = state.eligible;
  state.awaits_failover = false;
  if (!isPrimaryMissing(state)) return;
  call(state, out, (state.leads && best) || state);
}

function call(state: ProgramState, out: ProgramEffect[], { node, session }: Member): void {
  const epoch = state.epochs.epoch + 1;
  const files = epoch === 1 ? state.files : state.epochs.files;
  const ask = ++state.asks;
  state.call = { ask, epoch, node, session };
  out.push({ type: 'call', ask, text: formatHold({ epoch, node, session, files }) });
}

/* --- when the program runs ----------------------------------------------------------------------------------------- */

/** Takes the next step towards a program that runs, and to the log for what waits. */
function advancePrimary(state: ProgramState, out: ProgramEffect[]): void {
  const { primary, program } = state;
  if (primary === undefined) return;
  // R7: what an earlier program says, or writes into its files, is of no epoch that lasts.
  if (primary.stage === 'waiting' && (program === 'none' || mutants.earlier_program_stays)) {
    primary.stage = 'preparing';
    out.push({ type: 'prepare', epoch: primary.epoch, is_first: primary.is_first });
  }
  if (primary.target !== undefined) leave(state, out, primary);
  if (
    primary.round === undefined &&
    (primary.stage === 'confirming' || primary.is_due || hasBufferedOutput(primary))
  )
    poll(state, out, primary);
}

/** Before another node goes on with it, the program ends, and the log gets everything. */
function leave({ program }: ProgramState, out: ProgramEffect[], primary: PrimaryState): void {
  if (primary.stage === 'running') {
    primary.stage = 'leaving';
    out.push({ type: 'stop' });
  }
  if (program !== 'none' || (primary.stage !== 'leaving' && primary.stage !== 'resting')) return;
  primary.stage = 'left';
  primary.is_due = true;
}

function onFound(
  state: ProgramState,
  out: ProgramEffect[],
  found: Extract<ProgramEvent, { type: 'polled' }>,
): void {
  const { primary } = state;
  const round = primary?.round;
  if (primary === undefined || round?.ask !== found.ask) return;
  onPolled(state, out, primary, found);
  const isEmpty = round.is_last && primary.round === undefined;
  if (!isEmpty || primary.target === undefined || state.call !== undefined) return;
  if (primary.target.node === state.node) endEpoch(state, out);
  else call(state, out, primary.target);
}

function startProgram(state: ProgramState, out: ProgramEffect[], primary: PrimaryState): void {
  primary.stage = hasFailed(state) ? 'resting' : 'running';
  if (primary.stage === 'resting') return;
  state.program = 'running';
  out.push({ type: 'start' });
}

/** A program that has ended by itself goes on in the same epoch, with its own files, as on any machine. */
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

/** Whether the program ends here in order: to call another holder meanwhile would cut it off. */
export function isLeaving({ primary }: ProgramState): boolean {
  return primary?.stage === 'leaving' || primary?.stage === 'left';
}

/** Whether another node should run the program, if there is one. */
export function isFailing(state: ProgramState): boolean {
  return state.is_unprepared || hasFailed(state) || hasOtherFiles(state);
}

/** Whether this node was started with fewer databases than the log has, or with more. */
export function hasOtherFiles({ epochs, files }: ProgramState): boolean {
  return epochs.epoch > 0 && epochs.files !== files;
}

/** Whether the program was started here so often for nothing that it has to rest. */
export function hasFailed({ failures }: ProgramState): boolean {
  return failures >= MAX_FAILURES;
}

/* --- what others say ----------------------------------------------------------------------------------------------- */

function onResponse(
  state: ProgramState,
  out: ProgramEffect[],
  { ask, answer: text, is_latest }: Extract<ProgramEvent, { type: 'answered' }>,
): void {
  const { primary, call } = state;
  const answer = parseResponse(text);
  if (call?.ask === ask) {
    state.call = undefined;
    if (mutants.copy_not_awaited && answer?.type === 'counts')
      onEpoch(state, out, { ...state.epochs, ...call });
  }
  if (primary === undefined) return;
  const isLater = answer?.type === 'over' && answer.epoch > primary.epoch;
  if (isLater && !mutants.end_ignored) return endEpoch(state, out);
  if (!isAwaited(primary, ask)) return;
  const isOver = answer?.type !== 'counts' || answer.epoch !== primary.epoch;
  if (isOver && !mutants.end_ignored) return endEpoch(state, out);
  onAccepted(state, out, primary, is_latest);
}

/** The epoch lasts, and what was sent counts. */
function onAccepted(
  state: ProgramState,
  out: ProgramEffect[],
  primary: PrimaryState,
  is_latest: boolean,
): void {
  out.push({ type: 'set-timer', timer: 'freeze', after_ms: state.freeze_ms });
  if (state.program === 'frozen') {
    state.program = 'running';
    out.push({ type: 'thaw' });
  }
  onAcknowledged(state, out, primary, is_latest);
  if (primary.stage === 'confirming' && primary.round === undefined) startProgram(state, out, primary);
}

/** Nobody knows whether it has happened. The program's epoch lasts until the log says otherwise. */
function onFailed(state: ProgramState, out: ProgramEffect[], ask: number): void {
  const { primary, call } = state;
  if (call?.ask === ask) state.call = undefined;
  if (primary === undefined || !isAwaited(primary, ask)) return;
  if (mutants.error_counts) return onAccepted(state, out, primary, false);
  scheduleRetry(out, primary);
}

function onTimer(state: ProgramState, out: ProgramEffect[], timer: ProgramTimer): void {
  const { primary } = state;
  switch (timer) {
    case 'poll':
      if (primary !== undefined) primary.is_due = true;
      return;
    case 'retry':
      if (primary !== undefined) retry(state, out, primary);
      return;
    case 'freeze':
      if (state.program !== 'running') return;
      state.program = 'frozen';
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
 * When the kept program is heard (docs/explanation/sqlite-replication.md, R4). What it says waits for one way to the log and back: somebody looks for commits,
 * and sends them to the log, or asks it whether the epoch lasts. There is never more than one under way. What the program says or
 * commits meanwhile shares the next.
 */
export interface SyncRound {
  /** The last output that the round covers. */
  readonly output: number;
  /** Whether the poll could not determine the commits. The round then only confirms the epoch. */
  readonly is_blocked: boolean;
  readonly type: 'poll' | 'ask' | 'send';
  /** Undefined between an error and the next try. */
  readonly ask: number | undefined;
  /** Of the change that was found, `part` is sent. */
  readonly part: number;
  readonly parts: number;
  /** Whether the program had ended for another node before. */
  readonly is_last: boolean;
  /** Up to there only connections have ended, behind what this trip covers. */
  readonly ends: number;
}

/** What the program commits without speaking is logged after that. */
const POLL_INTERVAL_MS = 50;

/** So many looks that find nothing to ask about, then the log is asked all the same whether the epoch lasts. */
const POLLS_PER_EPOCH_CHECK = 2;

/** Between an error of the log and the next try. */
const RETRY_MS = 50;

function onOutput(primary: PrimaryState, no: number, bytes: number): void {
  primary.output = no;

  const { round } = primary;
  if (bytes === 0 && round?.ends === no - 1) primary.round = { ...round, ends: no };
}

function hasBufferedOutput({ output, released }: PrimaryState): boolean {
  return output > released;
}

/** Whether the program has said more than the trip under way covers: only then `is_latest` makes a difference. */
export function hasOutputSincePoll(primary: PrimaryState | undefined): boolean {
  return primary?.round !== undefined && primary.output > primary.round.output;
}

/** R4: commits are looked for after the bytes were read, and the log is asked after that. */
function poll(state: ProgramState, out: ProgramEffect[], primary: PrimaryState): void {
  const ask = ++state.asks;
  const { output } = primary;
  const is_last = primary.stage === 'left';
  primary.is_due = false;
  primary.round = { type: 'poll', ask, output, is_blocked: false, part: 0, parts: 0, is_last, ends: output };
  out.push({ type: 'poll', ask });
}

/**
 * Goes on with what was found: so many parts of a change. `is_latest`: it is also all that was committed up to now, so what the program has said
 * meanwhile goes with it. Most programs say a page in two or three pieces, some microseconds apart.
 */
function onPolled(
  state: ProgramState,
  out: ProgramEffect[],
  primary: PrimaryState,
  { parts, is_latest }: { readonly parts: number | 'blocked'; readonly is_latest: boolean },
): void {
  if (primary.round === undefined) return;
  const { output } = primary;
  const is_blocked = parts === 'blocked' && !mutants.blocked_poll_releases;
  const covers_all = is_latest || mutants.later_words_unchecked;
  const round = { ...primary.round, is_blocked, ...(covers_all && { output, ends: output }) };
  const waits = !is_blocked && round.output > primary.released;
  if (mutants.answer_not_awaited) out.push({ type: 'release', upto: round.output });
  if (parts !== 'blocked' && parts > 0 && !(mutants.commits_not_awaited && waits))
    return sendPart(state, out, primary, { ...round, parts });
  const isConfirmed = ++primary.polls < POLLS_PER_EPOCH_CHECK && primary.stage !== 'confirming';
  if (!waits && (isConfirmed || round.is_last)) return endRound(out, primary);
  const ask = ++state.asks;
  primary.round = { ...round, type: 'ask', ask };
  out.push({ type: 'ask', ask, text: formatEpochCheck(primary.epoch) });
}

function sendPart(state: ProgramState, out: ProgramEffect[], primary: PrimaryState, round: SyncRound): void {
  const { part, parts } = round;
  const ask = ++state.asks;
  primary.round = { ...round, type: 'send', ask };
  out.push({
    type: 'send',
    ask,
    epoch: primary.epoch,
    no: primary.no + 1,
    part,
    is_last: part === parts - 1,
  });
}

/** Whether this is the request to the log that is under way. An answer after an error is none to what was asked since. */
function isAwaited({ round }: PrimaryState, ask: number): boolean {
  if (round === undefined || round.type === 'poll') return false;
  return round.ask === ask || (mutants.late_answer_counts && round.type === 'ask');
}

/**
 * The log has answered that the epoch lasts, and that what was sent counts. The end of a connection says no more of the database than that all was
 * committed before it; so it needs no answer that was asked for later, if nothing was committed since the look (`is_latest`).
 */
function onAcknowledged(
  state: ProgramState,
  out: ProgramEffect[],
  primary: PrimaryState,
  is_latest: boolean,
): void {
  const { round } = primary;
  if (round === undefined) return;
  primary.polls = 0;
  if (round.type === 'send') {
    primary.no++;
    const part = round.part + 1;
    if (part < round.parts) return sendPart(state, out, primary, { ...round, part });
  }
  const covered = is_latest || mutants.later_words_unchecked ? round.ends : round.output;
  const upto = mutants.earlier_question_counts ? primary.output : covered;
  if (!round.is_blocked && upto > primary.released) {
    primary.released = upto;
    out.push({ type: 'release', upto });
  }
  if (round.type === 'send') out.push({ type: 'confirmed' });
  endRound(out, primary);
  primary.is_due ||= primary.stage === 'left';
}

function endRound(out: ProgramEffect[], primary: PrimaryState): void {
  primary.round = undefined;
  out.push({ type: 'set-timer', timer: 'poll', after_ms: POLL_INTERVAL_MS });
}

/** After an error of the log. */
function scheduleRetry(out: ProgramEffect[], primary: PrimaryState): void {
  if (primary.round !== undefined) primary.round = { ...primary.round, ask: undefined };
  out.push({ type: 'set-timer', timer: 'retry', after_ms: RETRY_MS });
}

/** A question comes anew, for all that waits by now. A part is sent as it was, under its number: it may count already. */
function retry(state: ProgramState, out: ProgramEffect[], primary: PrimaryState): void {
  const { round } = primary;
  if (round === undefined || round.ask !== undefined) return;
  if (round.type === 'ask' || mutants.other_change_repeated) poll(state, out, primary);
  else sendPart(state, out, primary, round);
}
