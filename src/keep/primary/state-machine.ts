import { NO_EPOCH, readAnswer, writeHold, type Epochs } from '../common/log-entries.js';
import { mutants } from '../common/mutants.js';
import {
  arrive,
  hear,
  isAwaited,
  look,
  onLooked,
  rest,
  somethingWaits,
  tryAgain,
  type Covered,
  type Trip,
} from './trips.js';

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
export type HolderEvent =
  | { readonly type: 'session'; readonly session: number }
  | { readonly type: 'epoch'; readonly epochs: Epochs }
  | { readonly type: 'members'; readonly leads: boolean; readonly able: readonly Member[] }
  | { readonly type: 'prepared'; readonly epoch: number }
  | { readonly type: 'unprepared'; readonly epoch: number }
  | { readonly type: 'said'; readonly no: number; readonly bytes: number }
  | { readonly type: 'looked'; readonly ask: number; readonly parts: number; readonly is_latest: boolean }
  | { readonly type: 'answered'; readonly ask: number; readonly answer: string; readonly is_latest: boolean }
  | { readonly type: 'failed'; readonly ask: number }
  | { readonly type: 'move'; readonly to: Member }
  | { readonly type: 'lost-track' }
  | { readonly type: 'ended' }
  | { readonly type: 'timer'; readonly timer: HolderTimer };

export type HolderEffect =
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
  | { readonly type: 'look'; readonly ask: number }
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
  | { readonly type: 'let-go'; readonly upto: number }
  /** Drop what waits, cut all connections to the program, and take no new ones; `start` takes them again. */
  | { readonly type: 'silence' }
  /** Read nothing from the program for now, as too much waits; and go on. */
  | { readonly type: 'pause' }
  | { readonly type: 'resume' }
  | { readonly type: 'set-timer'; readonly timer: HolderTimer; readonly after_ms: number }
  | { readonly type: 'clear-timer'; readonly timer: HolderTimer };

/**
 * `look`: commits are looked for though the program has said nothing. `again`: a request that failed is repeated. `doubt`: the log has
 * not confirmed the epoch for long. `takeover`: nobody able has held for long. `steady`: failures of the program are forgotten. `able`: what
 * was in the way of its files or its port may be gone.
 */
export type HolderTimer = 'look' | 'again' | 'doubt' | 'takeover' | 'steady' | 'able';

export interface Member {
  readonly node: number;
  readonly session: number;
}

/** A program whose epoch wasn't confirmed for so long is frozen; a member that was silent for longer isn't able to run it. */
export const DOUBT_MS = 300;
const TAKEOVER_MS = 400;

/** Both, where leaders have so much time: on slow machines they get more, and so do programs. */
export function patienceOf(leader_timeout_ms: number): {
  readonly doubt_ms: number;
  readonly takeover_ms: number;
} {
  const takeover_ms = Math.max(TAKEOVER_MS, leader_timeout_ms);
  return { doubt_ms: (takeover_ms * DOUBT_MS) / TAKEOVER_MS, takeover_ms };
}

/** A node that has just begun to lead may not have heard from everybody yet. */
export const SURE_MS = 200;

/** A program that has failed so often within that time is left to another node, or has a rest. */
const MAX_FAILURES = 3;
const STEADY_MS = 60_000;

/** What is in the way of its files or its port may be gone soon: a node on this machine that was stopped for a moment goes on, and ends its program. */
const ABLE_MS = 3_000;

type Stage =
  /** For the end of an earlier program. */
  | 'waiting'
  /** The files and the port. */
  | 'preparing'
  /** They can't be had for now. */
  | 'unable'
  /** That the epoch lasts, and that the log has all that is in the files. Then the program is started. */
  | 'confirming'
  | 'running'
  /** The program has failed too often. */
  | 'resting'
  /** It was told to end, as another node is to go on with it. */
  | 'leaving'
  /** It has ended, and the log gets the rest. */
  | 'left';

/** An epoch that this node holds. */
export interface Tenure {
  readonly epoch: number;
  readonly is_first: boolean;
  stage: Stage;
  /** Number of the last part that counts. */
  no: number;
  /** The last number under which something waits, and the bytes of all that was said. */
  said: number;
  said_bytes: number;
  let_go: Covered;
  is_paused: boolean;
  trip: Trip | undefined;
  /** Commits are to be looked for though nothing waits. */
  is_due: boolean;
  /** Looks since the log was asked last. */
  looks: number;
  /** Who goes on with the program, if somebody wants that. */
  heir: Member | undefined;
}

export interface HolderState {
  readonly node: number;
  /** How many databases the program has here. */
  readonly files: number;
  readonly doubt_ms: number;
  session: number;
  /** As this node's copy has them. */
  epochs: Epochs;
  /** The last epoch that this node has held. */
  last_held: number;
  leads: boolean;
  able: readonly Member[];
  /** The epoch that this node holds, as far as it has heard. */
  tenure: Tenure | undefined;
  program: 'none' | 'running' | 'frozen' | 'dying';
  /** How often the program has failed here within the time of `steady`. */
  failures: number;
  /** Whether its files or its port could not be had here a moment ago. */
  is_unable: boolean;
  /** The number of the last request to the log. */
  asks: number;
  /** The request by which this node has called a holder. */
  call: (Member & { readonly ask: number; readonly epoch: number }) | undefined;
  awaits_takeover: boolean;
}

export function newHolder(node: number, { files = 1, doubt_ms = DOUBT_MS } = {}): HolderState {
  return {
    node,
    files,
    doubt_ms,
    session: 0,
    epochs: NO_EPOCH,
    last_held: 0,
    leads: false,
    able: [],
    tenure: undefined,
    program: 'none',
    failures: 0,
    is_unable: false,
    asks: 0,
    call: undefined,
    awaits_takeover: false,
  };
}

/** What follows from an event. */
export function step(state: HolderState, event: HolderEvent): HolderEffect[] {
  const out: HolderEffect[] = [];
  handle(state, out, event);
  followTenure(state, out);
  watchHolder(state, out);
  return out;
}

function handle(state: HolderState, out: HolderEffect[], event: HolderEvent): void {
  const { tenure } = state;
  switch (event.type) {
    case 'session':
      state.session = event.session;
      return;
    case 'epoch':
      state.epochs = event.epochs;
      return onEpoch(state, out, event.epochs);
    case 'members':
      state.leads = event.leads;
      state.able = event.able;
      return;
    case 'prepared':
      if (tenure?.stage !== 'preparing' || tenure.epoch !== event.epoch) return;
      tenure.stage = 'confirming';
      state.is_unable = false;
      return;
    case 'unprepared':
      if (tenure?.stage !== 'preparing' || tenure.epoch !== event.epoch) return;
      tenure.stage = 'unable';
      state.is_unable = true;
      out.push({ type: 'set-timer', timer: 'able', after_ms: ABLE_MS });
      return;
    case 'said':
      if (tenure !== undefined) hear(out, tenure, event.no, event.bytes);
      return;
    case 'looked':
      return onFound(state, out, event);
    case 'move':
      if (tenure !== undefined) tenure.heir = event.to;
      return;
    case 'answered':
      return onAnswered(state, out, event);
    case 'failed':
      return onFailed(state, out, event.ask);
    case 'lost-track':
      if (tenure === undefined) return;
      countFailures(state, out, 1);
      return endTenure(state, out);
    case 'ended':
      return onEnded(state, out);
    case 'timer':
      return onTimer(state, out, event.timer);
  }
}

/* --- who holds ----------------------------------------------------------------------------------------------------- */

/** R3: only this node's own copy says that it holds. An epoch of an earlier life has another session, and is nobody's. */
function onEpoch(state: HolderState, out: HolderEffect[], epochs: Epochs): void {
  const { tenure, node, session } = state;
  if (tenure !== undefined && epochs.epoch > tenure.epoch) endTenure(state, out);
  const isMine = epochs.node === node && (epochs.session === session || mutants.earlier_life_holds);
  if (!isMine || epochs.epoch <= state.last_held) return;
  state.last_held = epochs.epoch;
  state.tenure = {
    epoch: epochs.epoch,
    is_first: !epochs.has_files || mutants.own_files_read,
    stage: 'waiting',
    no: 0,
    said: 0,
    said_bytes: 0,
    let_go: { said: 0, bytes: 0 },
    is_paused: false,
    trip: undefined,
    is_due: false,
    looks: 0,
    heir: undefined,
  };
}

/** R6: nothing that waits is ever said, and the program ends. */
function endTenure(state: HolderState, out: HolderEffect[]): void {
  state.tenure = undefined;
  out.push({ type: 'silence' });
  for (const timer of ['look', 'again', 'doubt'] as const) out.push({ type: 'clear-timer', timer });
  if (state.program === 'none' || state.program === 'dying') return;
  state.program = 'dying';
  out.push({ type: 'kill' });
}

/** Another holder is called when the present one has not been able to run the program for a while, or has given it up. */
function watchHolder(state: HolderState, out: HolderEffect[]): void {
  if (!isHolderMissing(state)) {
    if (state.awaits_takeover) out.push({ type: 'clear-timer', timer: 'takeover' });
    state.awaits_takeover = false;
    return;
  }
  if (state.awaits_takeover || state.call !== undefined) return;
  state.awaits_takeover = true;
  out.push({ type: 'set-timer', timer: 'takeover', after_ms: SURE_MS });
}

function isHolderMissing(state: HolderState): boolean {
  const { leads, able, epochs } = state;
  const holds = ({ node, session }: Member): boolean => node === epochs.node && session === epochs.session;
  const hasGivenUp = holds(state) && state.tenure === undefined && state.last_held === epochs.epoch;
  return hasGivenUp || (leads && able.length > 0 && !able.some(holds));
}

function callHolder(state: HolderState, out: HolderEffect[]): void {
  const [best] = state.able;
  state.awaits_takeover = false;
  if (!isHolderMissing(state)) return;
  call(state, out, (state.leads && best) || state);
}

function call(state: HolderState, out: HolderEffect[], { node, session }: Member): void {
  const epoch = state.epochs.epoch + 1;
  const files = epoch === 1 ? state.files : state.epochs.files;
  const ask = ++state.asks;
  state.call = { ask, epoch, node, session };
  out.push({ type: 'call', ask, text: writeHold({ epoch, node, session, files }) });
}

/* --- when the program runs ----------------------------------------------------------------------------------------- */

/** Takes the next step towards a program that runs, and to the log for what waits. */
function followTenure(state: HolderState, out: HolderEffect[]): void {
  const { tenure, program } = state;
  if (tenure === undefined) return;
  // R7: what an earlier program says, or writes into its files, is of no epoch that lasts.
  if (tenure.stage === 'waiting' && (program === 'none' || mutants.earlier_program_stays)) {
    tenure.stage = 'preparing';
    out.push({ type: 'prepare', epoch: tenure.epoch, is_first: tenure.is_first });
  }
  if (tenure.heir !== undefined) leave(state, out, tenure);
  if (tenure.trip === undefined && (tenure.stage === 'confirming' || tenure.is_due || somethingWaits(tenure)))
    look(state, out, tenure);
}

/** Before another node goes on with it, the program ends, and the log gets everything. */
function leave({ program }: HolderState, out: HolderEffect[], tenure: Tenure): void {
  if (tenure.stage === 'running') {
    tenure.stage = 'leaving';
    out.push({ type: 'stop' });
  }
  if (program !== 'none' || (tenure.stage !== 'leaving' && tenure.stage !== 'resting')) return;
  tenure.stage = 'left';
  tenure.is_due = true;
}

function onFound(
  state: HolderState,
  out: HolderEffect[],
  found: Extract<HolderEvent, { type: 'looked' }>,
): void {
  const { tenure } = state;
  const trip = tenure?.trip;
  if (tenure === undefined || trip?.ask !== found.ask) return;
  onLooked(state, out, tenure, found);
  const isEmpty = trip.is_last && tenure.trip === undefined;
  if (!isEmpty || tenure.heir === undefined || state.call !== undefined) return;
  if (tenure.heir.node === state.node) endTenure(state, out);
  else call(state, out, tenure.heir);
}

function startProgram(state: HolderState, out: HolderEffect[], tenure: Tenure): void {
  tenure.stage = hasFailed(state) ? 'resting' : 'running';
  if (tenure.stage === 'resting') return;
  state.program = 'running';
  out.push({ type: 'start' });
}

/** A program that has ended by itself goes on in the same epoch, with its own files, as on any machine. */
function onEnded(state: HolderState, out: HolderEffect[]): void {
  state.program = 'none';
  if (state.tenure?.stage !== 'running') return;
  state.tenure.stage = 'confirming';
  countFailures(state, out, 1);
}

function countFailures(state: HolderState, out: HolderEffect[], more: number): void {
  if (state.failures === 0) out.push({ type: 'set-timer', timer: 'steady', after_ms: STEADY_MS });
  state.failures += more;
}

/** Whether the program ends here in order: to call another holder meanwhile would cut it off. */
export function isLeaving({ tenure }: HolderState): boolean {
  return tenure?.stage === 'leaving' || tenure?.stage === 'left';
}

/** Whether another node should run the program, if there is one. */
export function isFailing(state: HolderState): boolean {
  return state.is_unable || hasFailed(state) || hasOtherFiles(state);
}

/** Whether this node was started with fewer databases than the log has, or with more. */
export function hasOtherFiles({ epochs, files }: HolderState): boolean {
  return epochs.epoch > 0 && epochs.files !== files;
}

/** Whether the program was started here so often for nothing that it has to rest. */
function hasFailed({ failures }: HolderState): boolean {
  return failures >= MAX_FAILURES;
}

/* --- what others say ----------------------------------------------------------------------------------------------- */

function onAnswered(
  state: HolderState,
  out: HolderEffect[],
  { ask, answer: text, is_latest }: Extract<HolderEvent, { type: 'answered' }>,
): void {
  const { tenure, call } = state;
  const answer = readAnswer(text);
  if (call?.ask === ask) {
    state.call = undefined;
    if (mutants.copy_not_awaited && answer?.type === 'counts')
      onEpoch(state, out, { ...state.epochs, ...call });
  }
  if (tenure === undefined) return;
  const isLater = answer?.type === 'over' && answer.epoch > tenure.epoch;
  if (isLater && !mutants.end_ignored) return endTenure(state, out);
  if (!isAwaited(tenure, ask)) return;
  const isOver = answer?.type !== 'counts' || answer.epoch !== tenure.epoch;
  if (isOver && !mutants.end_ignored) return endTenure(state, out);
  onCounts(state, out, tenure, is_latest);
}

/** The epoch lasts, and what was sent counts. */
function onCounts(state: HolderState, out: HolderEffect[], tenure: Tenure, is_latest: boolean): void {
  out.push({ type: 'set-timer', timer: 'doubt', after_ms: state.doubt_ms });
  if (state.program === 'frozen') {
    state.program = 'running';
    out.push({ type: 'thaw' });
  }
  arrive(state, out, tenure, is_latest);
  if (tenure.stage === 'confirming' && tenure.trip === undefined) startProgram(state, out, tenure);
}

/** Nobody knows whether it has happened. The program's epoch lasts until the log says otherwise. */
function onFailed(state: HolderState, out: HolderEffect[], ask: number): void {
  const { tenure, call } = state;
  if (call?.ask === ask) state.call = undefined;
  if (tenure === undefined || !isAwaited(tenure, ask)) return;
  if (mutants.error_counts) return onCounts(state, out, tenure, false);
  rest(out, tenure);
}

function onTimer(state: HolderState, out: HolderEffect[], timer: HolderTimer): void {
  const { tenure } = state;
  switch (timer) {
    case 'look':
      if (tenure !== undefined) tenure.is_due = true;
      return;
    case 'again':
      if (tenure !== undefined) tryAgain(state, out, tenure);
      return;
    case 'doubt':
      if (state.program !== 'running') return;
      state.program = 'frozen';
      out.push({ type: 'freeze' });
      return;
    case 'takeover':
      return callHolder(state, out);
    case 'steady':
      state.failures = 0;
      if (tenure?.stage === 'resting') tenure.stage = 'confirming';
      return;
    case 'able':
      state.is_unable = false;
      if (tenure?.stage === 'unable') tenure.stage = 'waiting';
  }
}
