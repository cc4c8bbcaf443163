import { writeQuestion } from '../common/log-entries.js';
import type { HolderEffect, HolderState, Tenure } from './state-machine.js';
import { mutants } from '../common/mutants.js';

/**
 * When the kept program is heard (docs/explanation/sqlite-replication.md, R4). What it says waits for one way to the log and back: somebody looks for commits,
 * and sends them to the log, or asks it whether the epoch lasts. There is never more than one under way. What the program says or
 * commits meanwhile shares the next.
 */
export interface Trip extends Covered {
  readonly type: 'look' | 'ask' | 'send';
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

/** What the program had said when its commits were looked for last: an answer that was asked for afterwards lets it go. */
export interface Covered {
  readonly said: number;
  readonly bytes: number;
}

/** What the program commits without speaking is logged after that. */
const LOOK_MS = 50;

/** So many looks that find nothing to ask about, then the log is asked all the same whether the epoch lasts. */
const LOOKS_PER_QUESTION = 2;

/** Between an error of the log and the next try. */
const AGAIN_MS = 50;

/** More than that is not read from the program while it waits. */
export const MAX_WAITING_BYTES = 16 * 1024 * 1024;

export function hear(out: HolderEffect[], tenure: Tenure, no: number, bytes: number): void {
  tenure.said = no;
  tenure.said_bytes += bytes;
  const { trip } = tenure;
  if (bytes === 0 && trip?.ends === no - 1) tenure.trip = { ...trip, ends: no };
  if (tenure.is_paused || tenure.said_bytes - tenure.let_go.bytes <= MAX_WAITING_BYTES) return;
  tenure.is_paused = true;
  out.push({ type: 'pause' });
}

export function somethingWaits({ said, let_go }: Tenure): boolean {
  return said > let_go.said;
}

/** Whether the program has said more than the trip under way covers: only then `is_latest` makes a difference. */
export function saidSinceLook(tenure: Tenure | undefined): boolean {
  return tenure?.trip !== undefined && tenure.said > tenure.trip.said;
}

/** R4: commits are looked for after the bytes were read, and the log is asked after that. */
export function look(state: HolderState, out: HolderEffect[], tenure: Tenure): void {
  const ask = ++state.asks;
  const { said, said_bytes: bytes } = tenure;
  const is_last = tenure.stage === 'left';
  tenure.is_due = false;
  tenure.trip = { type: 'look', ask, said, bytes, part: 0, parts: 0, is_last, ends: said };
  out.push({ type: 'look', ask });
}

/**
 * Goes on with what was found: so many parts of a change. `is_latest`: it is also all that was committed up to now, so what the program has said
 * meanwhile goes with it. Most programs say a page in two or three pieces, some microseconds apart.
 */
export function onLooked(
  state: HolderState,
  out: HolderEffect[],
  tenure: Tenure,
  { parts, is_latest }: { readonly parts: number; readonly is_latest: boolean },
): void {
  if (tenure.trip === undefined) return;
  const { said, said_bytes: bytes } = tenure;
  const covers_all = is_latest || mutants.later_words_unchecked;
  const trip = covers_all ? { ...tenure.trip, said, bytes, ends: said } : tenure.trip;
  const waits = trip.said > tenure.let_go.said;
  if (mutants.answer_not_awaited) out.push({ type: 'let-go', upto: trip.said });
  if (parts > 0 && !(mutants.commits_not_awaited && waits))
    return sendPart(state, out, tenure, { ...trip, parts });
  const isConfirmed = ++tenure.looks < LOOKS_PER_QUESTION && tenure.stage !== 'confirming';
  if (!waits && (isConfirmed || trip.is_last)) return end(out, tenure);
  const ask = ++state.asks;
  tenure.trip = { ...trip, type: 'ask', ask };
  out.push({ type: 'ask', ask, text: writeQuestion(tenure.epoch) });
}

function sendPart(state: HolderState, out: HolderEffect[], tenure: Tenure, trip: Trip): void {
  const { part, parts } = trip;
  const ask = ++state.asks;
  tenure.trip = { ...trip, type: 'send', ask };
  out.push({ type: 'send', ask, epoch: tenure.epoch, no: tenure.no + 1, part, is_last: part === parts - 1 });
}

/** Whether this is the request to the log that is under way. An answer after an error is none to what was asked since. */
export function isAwaited({ trip }: Tenure, ask: number): boolean {
  if (trip === undefined || trip.type === 'look') return false;
  return trip.ask === ask || (mutants.late_answer_counts && trip.type === 'ask');
}

/**
 * The log has answered that the epoch lasts, and that what was sent counts. The end of a connection says no more of the database than that all was
 * committed before it; so it needs no answer that was asked for later, if nothing was committed since the look (`is_latest`).
 */
export function arrive(state: HolderState, out: HolderEffect[], tenure: Tenure, is_latest: boolean): void {
  const { trip } = tenure;
  if (trip === undefined) return;
  tenure.looks = 0;
  if (trip.type === 'send') {
    tenure.no++;
    const part = trip.part + 1;
    if (part < trip.parts) return sendPart(state, out, tenure, { ...trip, part });
  }
  const { said, said_bytes: bytes } = tenure;
  const covered = is_latest || mutants.later_words_unchecked ? { ...trip, said: trip.ends } : trip;
  letGo(out, tenure, mutants.earlier_question_counts ? { said, bytes } : covered);
  if (trip.type === 'send') out.push({ type: 'confirmed' });
  end(out, tenure);
  tenure.is_due ||= tenure.stage === 'left';
}

function letGo(out: HolderEffect[], tenure: Tenure, { said, bytes }: Covered): void {
  if (said > tenure.let_go.said) out.push({ type: 'let-go', upto: said });
  tenure.let_go = { said, bytes };
  if (!tenure.is_paused || tenure.said_bytes - bytes > MAX_WAITING_BYTES / 2) return;
  tenure.is_paused = false;
  out.push({ type: 'resume' });
}

function end(out: HolderEffect[], tenure: Tenure): void {
  tenure.trip = undefined;
  out.push({ type: 'set-timer', timer: 'look', after_ms: LOOK_MS });
}

/** After an error of the log. */
export function rest(out: HolderEffect[], tenure: Tenure): void {
  if (tenure.trip !== undefined) tenure.trip = { ...tenure.trip, ask: undefined };
  out.push({ type: 'set-timer', timer: 'again', after_ms: AGAIN_MS });
}

/** A question comes anew, for all that waits by now. A part is sent as it was, under its number: it may count already. */
export function tryAgain(state: HolderState, out: HolderEffect[], tenure: Tenure): void {
  const { trip } = tenure;
  if (trip === undefined || trip.ask !== undefined) return;
  if (trip.type === 'ask' || mutants.other_change_repeated) look(state, out, tenure);
  else sendPart(state, out, tenure, trip);
}
