import { readActiveVersion, readSkips } from '../core/types/app-version.js';
import type { Entry } from '../core/types/ids.js';
import { readMembership, writeMembership } from '../core/types/membership.js';
import type { PendingAction } from '../core/types/pending-action.js';
import type { CachedResponse, SavedKey, SavedSession, Snapshot } from '../core/types/snapshot.js';
import type { RawValue } from '../core/types/value.js';
import { lineOf, lineOfPieces, textOfLine } from '../journal/format.js';

/**
 * The node file of a snapshot consists of checksummed lines like the journal's (spec.md, "Snapshots"):
 *
 *     <crc> paxosd-snapshot {"version":1,"entry":…,"cluster":…,"format":…,"no":…,"generation":…,"next":…,"members":[…],
 *                            "floor":…,"app_bytes":…,"app":{"version":…,"at":…,"from":…},"skips":[{"entry":…,"at":…}],"time_ms":…,
 *                            "log_hashes":[{"first":…,"hashes":[…]}]}
 *     <crc> session {"id":…,"floor":…,"numbers":[…]}     one per session, least recently used first
 *     <crc> keys [["ID:NO",ENTRY,DIGEST],…]              keyed requests in log order, from format 7
 *     <crc> answer {"entry":…,"value":…}                 no `value` if too large to send; `wishes`: digest of its actions
 *     <crc> open {"key":…,"value":…,"at_ms":…}           a pending alarm, or a pending call with its `name`
 *     <crc> objects {"count":…,"bytes":…,"new_bytes":…}  only if the application file has an object list
 *     <crc> parts [<crc>,…]                              one checksum per PART_BYTES of the application file
 *     <crc> end {"lines":…}                              the number of preceding lines
 */
const VERSION = 1;

/** The application file is checksummed in parts of this size, which also fit into a message as base64. */
export const PART_BYTES = 96 * 1024;

/** Whole files are read, and sent as raw bytes, in chunks of this size, because each read has a fixed cost. */
export const BULK_BYTES = 16 * PART_BYTES;

/** Checksums per line. */
const PARTS_PER_LINE = 1024;

/** About 30 kB per line. */
const KEYS_PER_LINE = 512;

type StoredKey = readonly [name: string, entry: Entry, value_digest: number];

/** The expected size and checksums of the application file. */
export interface AppFile {
  readonly app_bytes: number;
  /** The checksum of each of its parts. */
  readonly parts: readonly number[];
}

/**
 * Totals of the objects that the application file names. A release that does not support objects rejects this
 * line, and so cannot copy the snapshot without them.
 */
export interface ObjectTotals {
  readonly count: number;
  /** Both sizes exclude the holes that the objects had on the saving node. */
  readonly bytes: number;
  /** The size of those that no earlier snapshot of the saving node named. */
  readonly new_bytes: number;
}

export interface Contents extends AppFile {
  readonly snapshot: Snapshot;
  readonly objects?: ObjectTotals;
}

/** Generates the lines lazily, because the sessions may contain a million numbers. */
export function* linesOf({ snapshot, app_bytes, parts, objects }: Contents): Generator<Buffer, void> {
  const { entry, configuration, active_version, skips, time_ms, membership } = snapshot;
  const { floor, sessions, keys = [], answers, open = [] } = snapshot;
  let lines = 0;
  const line = (word: string, what: unknown): Buffer => {
    lines++;
    return lineOf(`${word} ${JSON.stringify(what)}`);
  };
  const members = membership && writeMembership(membership);
  const time = time_ms !== undefined && { time_ms };
  const app = { ...(active_version && { app: active_version }), ...(skips && { skips }), ...time };
  yield line('paxosd-snapshot', {
    version: VERSION,
    entry,
    ...configuration,
    ...members,
    floor,
    app_bytes,
    ...app,
    log_hashes: snapshot.log_hashes,
  });
  for (const session of sessions) yield line('session', session);
  for (const batch of keyBatches(keys)) yield line('keys', batch);
  for (const [at, value, actions_digest] of answers) {
    if (typeof value === 'object') {
      lines++;
      yield rawAnswerLine(at, value, actions_digest);
    } else yield line('answer', { entry: at, value, wishes: actions_digest });
  }
  for (const action of open) yield line('open', action);
  if (objects !== undefined) yield line('objects', objects);
  for (let i = 0; i < parts.length; i += PARTS_PER_LINE) {
    yield line('parts', parts.slice(i, i + PARTS_PER_LINE));
  }
  yield line('end', { lines });
}

function* keyBatches(keys: Iterable<SavedKey>): Generator<StoredKey[], void> {
  let batch: StoredKey[] = [];
  for (const { name, entry, value_digest } of keys) {
    batch.push([name, entry, value_digest]);
    if (batch.length < KEYS_PER_LINE) continue;
    yield batch;
    batch = [];
  }
  if (batch.length > 0) yield batch;
}

/** The same bytes as for the decoded response, because a raw value is what JSON.stringify writes. */
function rawAnswerLine(entry: Entry, { bytes, start, end }: RawValue, actions_digest?: number): Buffer {
  const before = `answer {"entry":${entry},"value":`;
  const after = actions_digest === undefined ? '}' : `,"wishes":${actions_digest}}`;
  return lineOfPieces([Buffer.from(before), bytes.subarray(start, end), Buffer.from(after)]);
}

interface Head {
  readonly version: number;
  readonly entry: Entry;
  readonly cluster: string;
  readonly format: number;
  readonly floor: number;
  readonly app_bytes: number;
  readonly app?: unknown;
  readonly skips?: unknown;
  readonly time_ms?: number;
  readonly log_hashes?: Snapshot['log_hashes'];
}

/** Parses a node file line by line. `contents` is available once the last line has been read. */
export class SnapshotReader {
  #head: Head | undefined;
  #lines = 0;
  #ended = false;
  #objects: ObjectTotals | undefined;
  readonly #sessions: SavedSession[] = [];
  readonly #keys: SavedKey[] = [];
  readonly #answers: CachedResponse[] = [];
  readonly #open: PendingAction[] = [];
  readonly #parts: number[] = [];

  /** Returns why the line is invalid; undefined if it is valid. */
  take(bytes: Buffer): string | undefined {
    const text = textOfLine(bytes);
    if (text === undefined) return `line ${this.#lines + 1} is damaged`;
    const space = text.indexOf(' ');
    const problem = this.#ended
      ? 'data follows its last line'
      : this.#tryWord(text.slice(0, space), text.slice(space + 1));
    this.#lines++;
    return problem;
  }

  #tryWord(word: string, json: string): string | undefined {
    try {
      return this.#takeWord(word, json);
    } catch {
      return `line ${this.#lines + 1} is invalid`;
    }
  }

  #takeWord(word: string, json: string): string | undefined {
    if (this.#head === undefined && word !== 'paxosd-snapshot') return 'it is not a snapshot';
    switch (word) {
      case 'paxosd-snapshot':
        this.#head = JSON.parse(json) as Head;
        if (this.#head.version === VERSION) return undefined;
        return `it has version ${this.#head.version}, but this release supports ${VERSION}`;
      case 'session':
        this.#sessions.push(JSON.parse(json) as SavedSession);
        return undefined;
      case 'keys':
        for (const [name, entry, value_digest] of JSON.parse(json) as StoredKey[]) {
          this.#keys.push({ name, entry, value_digest });
        }
        return undefined;
      case 'answer': {
        const {
          entry,
          value,
          wishes: actions_digest,
        } = JSON.parse(json) as {
          entry: Entry;
          value?: string;
          wishes?: number;
        };
        this.#answers.push(actions_digest === undefined ? [entry, value] : [entry, value, actions_digest]);
        return undefined;
      }
      case 'open':
        this.#open.push(JSON.parse(json) as PendingAction);
        return undefined;
      case 'objects':
        this.#objects = JSON.parse(json) as ObjectTotals;
        return undefined;
      case 'parts':
        this.#parts.push(...(JSON.parse(json) as number[]));
        return undefined;
      case 'end':
        this.#ended = true;
        return (JSON.parse(json) as { lines: number }).lines === this.#lines
          ? undefined
          : 'lines are missing';
      default:
        return `"${word}" is unknown`;
    }
  }

  /** Undefined until the `end` line has been read. */
  get contents(): Contents | undefined {
    if (this.#head === undefined || !this.#ended) return undefined;
    const { entry, cluster, format, floor, app_bytes, app, skips, time_ms, log_hashes } = this.#head;
    const configuration = { cluster, format };
    const membership = readMembership(this.#head);
    const active_version = readActiveVersion(app);
    const known = {
      ...(active_version && { active_version }),
      ...(membership && { membership }),
      ...(skips !== undefined && { skips: readSkips(skips) }),
      ...(time_ms !== undefined && { time_ms }),
      ...(log_hashes && { log_hashes }),
    };
    const about = { entry, configuration, ...known, floor };
    const open = this.#open.length > 0 && { open: this.#open };
    const keys = this.#keys.length > 0 && { keys: this.#keys };
    const snapshot = { ...about, sessions: this.#sessions, ...keys, answers: this.#answers, ...open };
    return { snapshot, app_bytes, parts: this.#parts, ...(this.#objects && { objects: this.#objects }) };
  }
}
