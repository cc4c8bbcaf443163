/**
 * The entries of the replication log, and the rules by which every replica accepts or rejects them.
 *
 * Paxos orders the entries but does not interpret them. This file ensures that only one node at a time can
 * change the replicated files. That node is the primary, and its period is an epoch:
 *
 *     entry                                          response
 *     {"hold":2,"node":3,"session":7,"format":2}     {"counts":2}          a promotion begins epoch 2 on node 3
 *     {"hold":2,"no":1,"part":"…"}                   {"counts":2}          a chunk is staged
 *     {"hold":2,"no":2,"pages":"…"}                  {"counts":2}          the last chunk commits both
 *     {"hold":1,"no":9,"pages":"…"}                  {"over":2,"node":3}   a former primary is rejected
 *
 * The replica calls `applyEntry` for each entry, executes the `action` and returns the `answer`. A primary
 * without changes sends the read-only request `{"holds":2}` instead, to check that its epoch is still the
 * current one.
 *
 * Invariants:
 *
 * - Epochs are numbered without gaps, and each has one primary (R1).
 * - A chunk is accepted only in its own epoch, from the primary's session, in sequence, and once (R2).
 * - The functions are pure, and every text has a response. All nodes and all releases must respond
 *   identically, so the responses are part of the stored format.
 */
import { isAttachmentName } from '../../snapshots/attachments.js';

/**
 * The state that results from applying the log. The names of its fields are stored in snapshots. Outside
 * `legacy`, other files do not read its three flags, but use `contentsOf` and `entryFormatOf`.
 */
export interface Epochs {
  /** 0 before the first promotion. */
  readonly epoch: number;
  /** The primary and its log session. Only chunks from that session are accepted. */
  readonly node: number;
  readonly session: number;
  /** The sequence number of the last chunk accepted in this epoch. */
  readonly no: number;
  /** The number of trailing chunks whose transaction is incomplete. */
  readonly unfinished: number;
  /** Whether any transaction has completed. Only then do the replicas contain a database. */
  readonly has_files: boolean;
  /** The number of databases of `changesets`, fixed by the first epoch. */
  readonly files: number;
  /** Whether the entry format of this epoch is `tree`. Despite the name, this includes `--keep FILE`. */
  readonly is_directory?: true;
  /** Whether a transaction in that format has completed. From then on, every epoch must have it. */
  readonly has_tree?: true;
  /**
   * The number of databases, if the tree has the layout of `--keep FILE`. `Replica.state` adds it from the
   * store.
   */
  readonly databases?: number | undefined;
}

/**
 * The kind of data that the log has committed. It changes only in this order, and may skip steps.
 *
 * - `empty`: nothing. The first primary's local files will become the cluster's.
 * - `changesets`: the databases of `--keep FILE`, as releases up to 0.4.0 logged them.
 * - `databases`: the same, as releases 0.5.0 to 1.1.0 logged them. No program runs on either any more.
 * - `directory`: the directory of `--keep DIR`.
 */
export type LogContents = 'empty' | 'changesets' | 'databases' | 'directory';

/**
 * `epochs` must come from `Replica.state` or `readReplicaState`, because the result depends on `databases`.
 */
export function contentsOf({ has_files, has_tree, databases }: Epochs): LogContents {
  if (has_tree) return databases === undefined ? 'directory' : 'databases';
  return has_files ? 'changesets' : 'empty';
}

/**
 * The encoding of the chunks of one epoch, which its promotion fixes.
 *
 * - `tree`: changes to files and their names (`store/records.ts`).
 * - `changesets`: SQLite pages. They are still applied, but no longer written (`legacy/changeset.ts`).
 */
export type EntryFormat = 'tree' | 'changesets';

export function entryFormatOf({ is_directory }: Epochs): EntryFormat {
  return is_directory ? 'tree' : 'changesets';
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

/** The maximum number of databases of `--keep FILE`. */
export const MAX_FILES = 9;

/** The entry that promotes a node. It names the session because another node may submit it. */
export interface Promotion {
  readonly epoch: number;
  readonly node: number;
  readonly session: number;
  /** The number of databases (default: 1). */
  readonly files?: number;
  /** The default is `changesets`. For `tree`, the entry has `"format":2` instead of `files`. */
  readonly entry_format?: EntryFormat;
}

/** A piece of a transaction. Most transactions have only one. */
export interface Chunk {
  readonly epoch: number;
  /** The sequence number, from 1 in each epoch. */
  readonly no: number;
  /** Whether this chunk completes the transaction. */
  readonly is_last: boolean;
  /** The index of the database (default: 0). One transaction may span several databases. */
  readonly file?: number;
  /** In base64url, so that each character costs one byte in a log value, or the name of an attachment. */
  readonly content: string;
}

/** The content of a chunk and the index of its database. */
export interface FileChunk {
  readonly file: number;
  readonly content: string;
}

/** The work of a replica for an accepted entry. */
export type Action =
  /** An epoch starts: discard the spooled chunks and publish the epoch to the local node. */
  | { readonly type: 'begin' }
  /** Append the chunk to the spool, which is on disk because it can be as large as the database. */
  | ({ readonly type: 'keep' } & FileChunk)
  /** Apply the spooled chunks and this one as a single transaction. */
  | ({ readonly type: 'apply' } & FileChunk);

export interface Applied {
  readonly epochs: Epochs;
  /** The response to the submitter. */
  readonly answer: string;
  /** Undefined if the entry has no effect. */
  readonly action: Action | undefined;
}

/** A parsed response. Any rejection is `superseded`, and names the current epoch and its primary. */
export type LogResponse =
  | { readonly type: 'accepted'; readonly epoch: number }
  | { readonly type: 'superseded'; readonly epoch: number; readonly node: number };

/** Entries have one canonical form, because JSON parsers differ and all nodes must respond identically. */
const NUMBER = '(0|[1-9]\\d{0,15})';
const FROM_ONE = '([1-9]\\d{0,15})';
const PROMOTION = new RegExp(
  `^\\{"hold":${FROM_ONE},"node":${NUMBER},"session":${FROM_ONE}(?:,"files":([2-${MAX_FILES}]))?\\}$`,
);
const DIRECTORY_PROMOTION = new RegExp(
  `^\\{"hold":${FROM_ONE},"node":${NUMBER},"session":${FROM_ONE},"format":2\\}$`,
);
const PART = new RegExp(
  `^\\{"hold":${FROM_ONE},"no":${FROM_ONE}(?:,"file":([1-${MAX_FILES - 1}]))?,"(pages|part)":"`,
);
const PART_END = '"}';
const EPOCH_CHECK = new RegExp(`^\\{"holds":${NUMBER}\\}$`);
const ACCEPTED = new RegExp(`^\\{"counts":${NUMBER}\\}$`);
const SUPERSEDED = new RegExp(`^\\{"over":${NUMBER},"node":${NUMBER}\\}$`);
const NOT_BASE64URL = /[^\w-]/;

/** The response to any other value. It is replicated state, so its text must not change. */
const FOREIGN = JSON.stringify({
  error: 'this log belongs to a program that is kept: use another cluster for other values',
});

export function formatPromotion({
  epoch,
  node,
  session,
}: Pick<Promotion, 'epoch' | 'node' | 'session'>): string {
  return `{"hold":${epoch},"node":${node},"session":${session},"format":2}`;
}

export function formatChunk({ epoch, no, is_last, content }: Omit<Chunk, 'file'>): string {
  return `{"hold":${epoch},"no":${no},"${is_last ? 'pages' : 'part'}":"${content}"}`;
}

/**
 * Formats a request that checks whether `epoch` is current. If it is not, the response names the one that is.
 */
export function formatEpochCheck(epoch: number): string {
  return `{"holds":${epoch}}`;
}

export function parsePromotion(text: string): Promotion | undefined {
  const directory = numbersOf(DIRECTORY_PROMOTION, text);
  const [epoch, node, session, files] = directory ?? numbersOf(PROMOTION, text) ?? [];
  if (epoch === undefined || node === undefined || session === undefined) return undefined;
  return {
    epoch,
    node,
    session,
    ...(files !== undefined && { files }),
    ...(directory && { entry_format: 'tree' }),
  };
}

export function parseChunk(text: string): Chunk | undefined {
  const [opening, epoch = '', no = '', file, word] = PART.exec(text) ?? [];
  const rest = text.slice(opening?.length);
  if (opening === undefined || !rest.endsWith(PART_END)) return undefined;
  const content = rest.slice(0, -PART_END.length);
  const which = file === undefined ? {} : { file: Number(file) };
  const part = { epoch: Number(epoch), no: Number(no), is_last: word === 'pages', content, ...which };
  const is_exact = Number.isSafeInteger(part.epoch) && Number.isSafeInteger(part.no);
  return is_exact && (!NOT_BASE64URL.test(content) || isAttachmentName(content)) ? part : undefined;
}

/** Returns undefined if `text` is not a response to a replication entry. */
export function parseResponse(text: string): LogResponse | undefined {
  const [counts] = numbersOf(ACCEPTED, text) ?? [];
  if (counts !== undefined) return { type: 'accepted', epoch: counts };
  const [epoch, node] = numbersOf(SUPERSEDED, text) ?? [];
  return epoch === undefined || node === undefined ? undefined : { type: 'superseded', epoch, node };
}

function numbersOf(form: RegExp, text: string): number[] | undefined {
  const words: readonly (string | undefined)[] | undefined = form.exec(text)?.slice(1);
  const numbers = words?.filter((word) => word !== undefined).map(Number);
  return numbers?.every(Number.isSafeInteger) === true ? numbers : undefined;
}

/** Applies one log value, submitted by `session`. Every possible text has a response. */
export function applyEntry(epochs: Epochs, value: string, session: number): Applied {
  const promotion = parsePromotion(value);
  if (promotion !== undefined) return applyPromotion(epochs, promotion);
  const part = parseChunk(value);
  if (part !== undefined) return applyChunk(epochs, part, session);
  return unchanged(epochs, respondToEpochCheck(epochs, value));
}

/** Responds to a read-only request. */
export function respondToEpochCheck(epochs: Epochs, value: string): string {
  const [checked_epoch] = numbersOf(EPOCH_CHECK, value) ?? [];
  if (checked_epoch === undefined) return FOREIGN;
  return checked_epoch === epochs.epoch ? acknowledgement(epochs) : rejection(epochs);
}

/**
 * Epoch e + 1 starts only while the epoch is e, so of two competing promotions only the first succeeds (R1).
 * Repeating the entry of the current epoch succeeds without effect. A node with a different number of
 * databases than the log cannot be promoted.
 */
function applyPromotion(epochs: Epochs, promotion: Promotion): Applied {
  const { epoch, node, session } = promotion;
  const is_directory = promotion.entry_format === 'tree';
  const files = is_directory ? epochs.files : (promotion.files ?? 1);
  const is_retry = epoch === epochs.epoch && node === epochs.node && session === epochs.session;
  if (is_retry) return unchanged(epochs, acknowledgement(epochs));
  const is_next = epoch === epochs.epoch + 1;
  const has_same_databases = epochs.epoch === 0 || files === epochs.files;
  const { has_files, has_tree } = epochs;
  if (!is_next || !has_same_databases || (has_tree && !is_directory)) {
    return unchanged(epochs, rejection(epochs));
  }
  const started = {
    epoch,
    node,
    session,
    no: 0,
    unfinished: 0,
    has_files,
    files,
    ...flagsOf({ is_directory, has_tree }),
  };
  return { epochs: started, answer: acknowledgement(started), action: { type: 'begin' } };
}

/**
 * A former primary may not know of its successor, and a retry may arrive late. Neither may change the files
 * (R2).
 */
function applyChunk(epochs: Epochs, part: Chunk, session: number): Applied {
  const { epoch, no, is_last, content, file = 0 } = part;
  if (file >= (epochs.is_directory ? 1 : epochs.files)) return unchanged(epochs, rejection(epochs));
  if (!epochs.is_directory && isAttachmentName(content)) return unchanged(epochs, FOREIGN);
  if (epoch !== epochs.epoch || session !== epochs.session) return unchanged(epochs, rejection(epochs));
  // A retry of the last accepted chunk, whose response was lost.
  if (no === epochs.no) return unchanged(epochs, acknowledgement(epochs));
  if (no !== epochs.no + 1) return unchanged(epochs, rejection(epochs));
  const next = {
    ...epochs,
    no: epochs.no + 1,
    unfinished: is_last ? 0 : epochs.unfinished + 1,
    has_files: epochs.has_files || is_last,
    // This can only set the flag, because `flagsOf` omits a false one.
    ...flagsOf({ has_tree: epochs.is_directory && is_last }),
  };
  return {
    epochs: next,
    answer: acknowledgement(next),
    action: { type: is_last ? 'apply' : 'keep', content, file },
  };
}

/** The flags are absent unless true, because a snapshot of changesets has no such fields. */
function flagsOf({
  is_directory,
  has_tree,
}: {
  readonly is_directory?: unknown;
  readonly has_tree?: unknown;
}): Pick<Epochs, 'is_directory' | 'has_tree'> {
  return { ...(is_directory === true && { is_directory }), ...(has_tree === true && { has_tree }) };
}

function unchanged(epochs: Epochs, answer: string): Applied {
  return { epochs, answer, action: undefined };
}

function acknowledgement({ epoch }: Epochs): string {
  return `{"counts":${epoch}}`;
}

function rejection({ epoch, node }: Epochs): string {
  return `{"over":${epoch},"node":${node}}`;
}

/** Serializes the state as one line, to be stored with the replica and its spooled chunks. */
export function saveEpochs(epochs: Epochs): string {
  const { epoch, node, session, no, unfinished, has_files, files } = epochs;
  const more = files === 1 ? {} : { files };
  return JSON.stringify({ epoch, node, session, no, unfinished, has_files, ...more, ...flagsOf(epochs) });
}

/** Parses the output of `saveEpochs` with defaults for absent fields. Throws a RangeError on other input. */
export function loadEpochs(text: string): Epochs {
  const saved = { ...NO_EPOCH, ...parseObject(text) };
  const { epoch, node, session, no, unfinished, has_files, files } = saved;
  const numbers = [epoch, node, session, no, unfinished, files];
  if (numbers.every((n) => Number.isSafeInteger(n) && n >= 0) && typeof has_files === 'boolean') {
    return { epoch, node, session, no, unfinished, has_files, files, ...flagsOf(saved) };
  }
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
  return new RangeError(`cannot parse the saved epoch state: ${JSON.stringify(text.slice(0, 80))}`);
}
