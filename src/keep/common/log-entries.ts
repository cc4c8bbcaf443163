import { MAX_LARGE_VALUE_COST } from '../../core/types/limits.js';
import { mutants } from './mutants.js';

/**
 * What the log of a kept program says, and what it is folded into (docs/explanation/sqlite-replication.md). An epoch is the time in which one node runs the
 * program. It begins with an entry `hold`, and in it the changes of that node count. Every node folds the log in the same way, so this
 * is a part of the format: another answer to the same entry would be another program.
 *
 * The application that keeps a copy on each node calls `fold` for each value of the log, with the session that has sent it, carries
 * out the `deed`, and returns the `answer`. To a value that it is asked beside the log it returns `answerQuestion`.
 */
export interface Epochs {
  /** 0: nobody has held yet. */
  readonly epoch: number;
  /** The node that runs the program, and its session with the log: only what comes by that session counts. */
  readonly node: number;
  readonly session: number;
  /** Number of the last part of a change that counts in this epoch. */
  readonly no: number;
  /** Parts at the end whose change isn't whole yet. */
  readonly unfinished: number;
  /** Whether any change was whole: only then the copies are a database. */
  readonly has_files: boolean;
  /** How many databases the program has; the first epoch says so, for good. */
  readonly files: number;
}

export const NO_EPOCH: Epochs = {
  epoch: 0,
  node: 0,
  session: 0,
  no: 0,
  unfinished: 0,
  has_files: false,
  files: 1,
};

/** A program has so many databases at most. */
export const MAX_FILES = 9;

/** From here on that node runs the program. Its session is named, as another node may ask for it. */
export interface Hold {
  readonly epoch: number;
  readonly node: number;
  readonly session: number;
  /** How many databases the program has; absent: one. */
  readonly files?: number;
}

/** A part of a change, and most often all of it. */
export interface Chunk {
  readonly epoch: number;
  /** Counted from 1 in each epoch. */
  readonly no: number;
  /** Whether the change ends with it. */
  readonly is_last: boolean;
  /** Which database it is about, counted from 0; absent: the first. The parts of a change may be about several. */
  readonly file?: number;
  /** In base64url, of which no character costs a value more than one byte. */
  readonly content: string;
}

/** The content of a part, and the number of the database that it is about. */
export interface FileChunk {
  readonly file: number;
  readonly content: string;
}

/** What a copy has to do with an entry that counts. */
export type Action =
  /** An epoch begins: forget the parts that are kept. If this node is named, its holder has to hear of it. */
  | { readonly type: 'begin' }
  /** Keep this behind the other parts. They may be as large as the database: they belong on the disk. */
  | ({ readonly type: 'keep' } & FileChunk)
  /** Apply the parts that are kept, and this one, as one change. */
  | ({ readonly type: 'apply' } & FileChunk);

export interface Applied {
  readonly epochs: Epochs;
  /** What the sender is told. */
  readonly answer: string;
  /** Undefined: the entry changes nothing. */
  readonly action: Action | undefined;
}

/** What the log answers. `over`: what was asked didn't count, as that epoch is the present one. */
export type LogResponse =
  | { readonly type: 'counts'; readonly epoch: number }
  | { readonly type: 'over'; readonly epoch: number; readonly node: number };

/** What a part may hold, so that the log takes it with all that stands around it. */
export const MAX_CONTENT_LENGTH = MAX_LARGE_VALUE_COST - 128;

/** Entries have one spelling only: parsers of JSON differ, and the answers of all nodes must not. */
const NUMBER = '(0|[1-9]\\d{0,15})';
const FROM_ONE = '([1-9]\\d{0,15})';
const HOLD = new RegExp(
  `^\\{"hold":${FROM_ONE},"node":${NUMBER},"session":${FROM_ONE}(?:,"files":([2-${MAX_FILES}]))?\\}$`,
);
const PART = new RegExp(
  `^\\{"hold":${FROM_ONE},"no":${FROM_ONE}(?:,"file":([1-${MAX_FILES - 1}]))?,"(pages|part)":"`,
);
const PART_END = '"}';
const EPOCH_CHECK = new RegExp(`^\\{"holds":${NUMBER}\\}$`);
const COUNTS = new RegExp(`^\\{"counts":${NUMBER}\\}$`);
const OVER = new RegExp(`^\\{"over":${NUMBER},"node":${NUMBER}\\}$`);
const NO_CONTENT = /[^\w-]/;

/** The answer to everything else that somebody logs. */
const FOREIGN = JSON.stringify({
  error: 'this log belongs to a program that is kept: use another cluster for other values',
});

export function formatHold({ epoch, node, session, files = 1 }: Hold): string {
  const more = files === 1 ? '' : `,"files":${files}`;
  return `{"hold":${epoch},"node":${node},"session":${session}${more}}`;
}

export function formatChunk({ epoch, no, is_last, content, file = 0 }: Chunk): string {
  const which = file === 0 ? '' : `"file":${file},`;
  return `{"hold":${epoch},"no":${no},${which}"${is_last ? 'pages' : 'part'}":"${content}"}`;
}

/** Asks whether this is still the present epoch. An epoch that was never there asks for the present one. */
export function formatEpochCheck(epoch: number): string {
  return `{"holds":${epoch}}`;
}

export function parseHold(text: string): Hold | undefined {
  const [epoch, node, session, files] = numbersOf(HOLD, text) ?? [];
  if (epoch === undefined || node === undefined || session === undefined) return undefined;
  return { epoch, node, session, ...(files !== undefined && { files }) };
}

export function parseChunk(text: string): Chunk | undefined {
  const [opening, epoch = '', no = '', file, word] = PART.exec(text) ?? [];
  const rest = text.slice(opening?.length);
  if (opening === undefined || !rest.endsWith(PART_END)) return undefined;
  const content = rest.slice(0, -PART_END.length);
  const which = file === undefined ? {} : { file: Number(file) };
  const part = { epoch: Number(epoch), no: Number(no), is_last: word === 'pages', content, ...which };
  const isExact = Number.isSafeInteger(part.epoch) && Number.isSafeInteger(part.no);
  return isExact && !NO_CONTENT.test(content) ? part : undefined;
}

/** Reads what the log has answered; undefined: it is no answer to an entry of a kept program. */
export function parseResponse(text: string): LogResponse | undefined {
  const [counts] = numbersOf(COUNTS, text) ?? [];
  if (counts !== undefined) return { type: 'counts', epoch: counts };
  const [epoch, node] = numbersOf(OVER, text) ?? [];
  return epoch === undefined || node === undefined ? undefined : { type: 'over', epoch, node };
}

function numbersOf(form: RegExp, text: string): number[] | undefined {
  const words: readonly (string | undefined)[] | undefined = form.exec(text)?.slice(1);
  const numbers = words?.filter((word) => word !== undefined).map(Number);
  return numbers?.every(Number.isSafeInteger) === true ? numbers : undefined;
}

/** What one value of the log does to the state. `session`: who has sent it. Any text at all has an answer. */
export function applyEntry(epochs: Epochs, value: string, session: number): Applied {
  const hold = parseHold(value);
  if (hold !== undefined) return applyHold(epochs, hold);
  const part = parseChunk(value);
  if (part !== undefined) return applyChunk(epochs, part, session);
  return unchanged(epochs, respondToEpochCheck(epochs, value));
}

/** Answers a value that was asked beside the log, and changes nothing. */
export function respondToEpochCheck(epochs: Epochs, value: string): string {
  const [asked] = numbersOf(EPOCH_CHECK, value) ?? [];
  if (asked === undefined) return FOREIGN;
  return asked === epochs.epoch ? counts(epochs) : over(epochs);
}

/**
 * R1: epoch e + 1 begins only while the epoch is e. Who asks again for the epoch that it has got is told so again. A node that was started with
 * fewer databases than the log has, or with more, can't go on with the program.
 */
function applyHold(epochs: Epochs, hold: Hold): Applied {
  const { epoch, node, session, files = 1 } = hold;
  const isMine = epoch === epochs.epoch && node === epochs.node && session === epochs.session;
  if (isMine) return unchanged(epochs, counts(epochs));
  const isNext = epoch === epochs.epoch + 1 || (mutants.epoch_begins_twice && epoch === epochs.epoch);
  const hasAll = epochs.epoch === 0 || files === epochs.files;
  if (!isNext || !hasAll) return unchanged(epochs, over(epochs));
  const begun = { ...epochs, epoch, node, session, files, no: 0, unfinished: 0 };
  const action = mutants.unfinished_parts_stay ? undefined : ({ type: 'begin' } as const);
  return { epochs: begun, answer: counts(begun), action };
}

/** R2: a part counts in its epoch only, from the session that holds it, and as the next in turn. */
function applyChunk(epochs: Epochs, part: Chunk, session: number): Applied {
  const { epoch, no, is_last, content, file = 0 } = part;
  if (file >= epochs.files) return unchanged(epochs, over(epochs));
  const isHolder = session === epochs.session || mutants.any_session_counts;
  const isEarlier = mutants.earlier_epoch_counts && epoch < epochs.epoch;
  if (!(epoch === epochs.epoch && isHolder) && !isEarlier) return unchanged(epochs, over(epochs));
  if (!isEarlier && !mutants.order_unchecked) {
    // Its sender hasn't heard that it counts, and has sent it again.
    if (no === epochs.no) return unchanged(epochs, counts(epochs));
    if (no !== epochs.no + 1) return unchanged(epochs, over(epochs));
  }
  const next = {
    ...epochs,
    no: epochs.no + 1,
    unfinished: is_last ? 0 : epochs.unfinished + 1,
    has_files: epochs.has_files || is_last,
  };
  return { epochs: next, answer: counts(next), action: { type: is_last ? 'apply' : 'keep', content, file } };
}

function unchanged(epochs: Epochs, answer: string): Applied {
  return { epochs, answer, action: undefined };
}

function counts({ epoch }: Epochs): string {
  return `{"counts":${epoch}}`;
}

function over({ epoch, node }: Epochs): string {
  return `{"over":${epoch},"node":${node}}`;
}

/** The state as a line of text, to be saved beside the copy and the parts that are kept. */
export function saveEpochs(epochs: Epochs): string {
  const { epoch, node, session, no, unfinished, has_files, files } = epochs;
  const more = files === 1 ? {} : { files };
  return JSON.stringify({ epoch, node, session, no, unfinished, has_files, ...more });
}

/** Reads what `saveEpochs` has written, in this release or an earlier one. Throws RangeError when it is anything else. */
export function loadEpochs(text: string): Epochs {
  const { epoch, node, session, no, unfinished, has_files, files } = { ...NO_EPOCH, ...parseObject(text) };
  const numbers = [epoch, node, session, no, unfinished, files];
  if (numbers.every((n) => Number.isSafeInteger(n) && n >= 0) && typeof has_files === 'boolean')
    return { epoch, node, session, no, unfinished, has_files, files };
  throw notSaved(text);
}

function parseObject(text: string): Partial<Epochs> {
  let parsed: unknown;
  try {
    parsed = JSON.parse(text);
  } catch {
    throw notSaved(text);
  }
  if (typeof parsed !== 'object' || parsed === null || !('epoch' in parsed)) throw notSaved(text);
  return parsed as Partial<Epochs>;
}

function notSaved(text: string): RangeError {
  return new RangeError(`this is no saved state of a kept program: ${JSON.stringify(text.slice(0, 80))}`);
}

/** So many parts of a large change are on their way to the log at a time. */
export const MAX_CHUNKS_IN_FLIGHT = 8;
