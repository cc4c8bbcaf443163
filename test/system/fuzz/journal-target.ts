import { newAgent, recover as fold } from '../../../src/core/agent.js';
import { agentIndex, entry, round } from '../../../src/core/types/ids.js';
import type { JournalRecord } from '../../../src/core/types/record.js';
import { DEFAULT_TIMES } from '../../../src/core/state/state.js';
import { JournalError } from '../../../src/journal/journal-error.js';
import { failureMarkerPath } from '../../../src/journal/segment.js';
import type { MemoryStorage } from '../../journal/memory-storage.js';
import { accepted, DIRECTORY, learnt, MEMBERS, newDisk, Opened, plainRecord } from '../../journal/support.js';
import type { SeededRandom } from '../../support/random.js';
import { storedCases } from './corpus.js';
import { applyEdit, drawEdit, type Edit } from './journal-edits.js';
import { Finding, type Outcome, type Target } from './target.js';

/** A base journal and the edits to apply to a copy of it. */
interface JournalCase {
  readonly base: number;
  readonly edits: readonly Edit[];
}

/** A cleanly closed journal and its records. */
interface Base {
  readonly storage: MemoryStorage;
  readonly records: readonly JournalRecord[];
}

/** The maximum number of edits per case. */
const MAX_EDITS = 6;

const promised = (n: number): JournalRecord => ({
  ...{ verdict: 'promised', round: round(n), owner: agentIndex(0), entry: entry(0) },
});
const used = (n: number): JournalRecord => ({ verdict: 'used', round: round(n), entry: entry(0) });
const committed = (n: number): JournalRecord => ({ verdict: 'committed', committed: entry(n) });

/** Longer than a sector. Three of these fill a segment. */
const LONG = 'x'.repeat(620);

const GROUPS: readonly (readonly (readonly JournalRecord[])[])[] = [
  [],
  [
    [promised(1), accepted(0)],
    [accepted(1), committed(1)],
    [accepted(2), accepted(3), committed(3)],
  ],
  [
    [used(1), promised(1)],
    ...[0, 1, 2, 3, 4, 5, 6, 7].map((n) => [accepted(n, `${LONG}${n}`), committed(n)]),
  ],
  [
    [promised(2)],
    [learnt(0), learnt(1)],
    [committed(2)],
    [accepted(2, '"\\\u0000\ud800 é', 2)],
    [used(4), promised(5)],
  ],
];

async function written(groups: readonly (readonly JournalRecord[])[]): Promise<MemoryStorage> {
  const storage = await newDisk();
  const opened = await Opened.on(storage);
  for (const group of groups) await opened.write(...group);
  await opened.journal.close();
  return storage;
}

async function makeBases(): Promise<Base[]> {
  const bases: Base[] = [];
  for (const groups of GROUPS) {
    const storage = await written(groups);
    bases.push({ storage, records: groups.flat() });
    const marked = storage.clone();
    marked.put(failureMarkerPath(DIRECTORY), Buffer.from('a flush failed\n'));
    bases.push({ storage: marked, records: groups.flat() });
  }
  return bases;
}

let bases: Promise<Base[]> | undefined;

/** The number of base journals. */
const BASES = 2 * GROUPS.length;

function encode(one: JournalCase): Buffer {
  return Buffer.from(`${JSON.stringify(one)}\n`);
}

function decode(bytes: Buffer): JournalCase {
  return JSON.parse(bytes.toString('utf8')) as JournalCase;
}

/** Opens the journal and returns its records or the error. */
async function open(storage: MemoryStorage): Promise<JournalRecord[] | JournalError> {
  const agent = newAgent({ ...DEFAULT_TIMES, ...MEMBERS, has_app: false });
  const records: JournalRecord[] = [];
  try {
    const onRecord = (record: JournalRecord): void => {
      records.push(plainRecord(record));
      fold(agent, record);
    };
    const opened = await Opened.on(storage, { onRecord });
    await opened.journal.close();
    return records;
  } catch (error) {
    if (error instanceof JournalError) return error;
    const text = error instanceof Error ? (error.stack ?? error.message) : String(error);
    throw new Finding('recovery throws an unexpected error', text);
  }
}

/** Returns all files as one string. */
function snapshot(storage: MemoryStorage): string {
  return storage
    .paths()
    .map((path) => `${path}\n${storage.bytes(path).toString('latin1')}`)
    .join('\n');
}

/** Checks that the error names the file, and the offset if a segment is corrupt. */
function checkRefusal({ code, file, offset, message }: JournalError): Outcome {
  const is_named = file !== undefined && message.includes(file);
  const namesOffset = code !== 'corrupt' || offset === undefined || message.includes(`offset ${offset}`);
  const has_offset = code !== 'corrupt' || offset !== undefined || !/\.log$/.test(file ?? '');
  if (!is_named || !namesOffset || !has_offset) {
    throw new Finding('an error lacks the file or offset', message);
  }
  return {
    codes: [`refused: ${code}`],
    signature: message.replace(/[0-9a-f]+/g, '#').slice(0, 160),
    isAccepted: false,
  };
}

function startsWith(records: readonly JournalRecord[], found: readonly JournalRecord[]): boolean {
  return JSON.stringify(records.slice(0, found.length)) === JSON.stringify(found);
}

async function run(bytes: Buffer): Promise<Outcome> {
  const { base, edits } = decode(bytes);
  bases ??= makeBases();
  const { storage: original, records } = (await bases)[base % BASES]!;
  const storage = original.clone();
  for (const edit of edits) applyEdit(storage, edit);
  const before = snapshot(storage);
  const once = await open(storage);
  if (once instanceof JournalError) {
    if (snapshot(storage) !== before) throw new Finding('a rejected journal was modified', once.message);
    return checkRefusal(once);
  }
  const is_forged = edits.some(({ op }) => op === 'forge');
  if (!is_forged && !startsWith(records, once)) {
    throw new Finding('the recovered records differ from the written ones', JSON.stringify(once));
  }
  const after = snapshot(storage);
  const twice = await open(storage);
  if (twice instanceof JournalError) throw new Finding('the second recovery fails', twice.message);
  const is_same = JSON.stringify(once) === JSON.stringify(twice) && snapshot(storage) === after;
  if (!is_same) throw new Finding('recovery is not idempotent', JSON.stringify({ once, twice }));
  const kept = is_forged ? 'forged' : once.length === records.length ? 'complete' : 'cut';
  return { codes: [`booted: ${kept}`], signature: `booted ${base} ${kept} ${once.length}`, isAccepted: true };
}

function mutate(one: Buffer, other: Buffer, random: SeededRandom): Buffer {
  const { base, edits } = decode(one);
  const kept = random.chance(0.5) ? edits.slice(0, random.below(edits.length + 1)) : [];
  const borrowed = random.chance(0.2) ? decode(other).edits.slice(0, 1) : [];
  const fresh = Array.from({ length: 1 + Math.floor(random.next() ** 2 * 3) }, () => drawEdit(random));
  const at = random.chance(0.3) ? random.below(BASES) : base;
  return encode({ base: at, edits: [...kept, ...borrowed, ...fresh].slice(-MAX_EDITS) });
}

/** Yields variants with one edit removed or one number reduced. */
function* smaller(bytes: Buffer): Generator<Buffer> {
  const { base, edits } = decode(bytes);
  for (const [i, edit] of edits.entries()) {
    const others = (one?: Edit): Edit[] => edits.flatMap((each, k) => (k !== i ? [each] : one ? [one] : []));
    yield encode({ base, edits: others() });
    for (const [name, n] of Object.entries(edit)) {
      if (typeof n !== 'number' || n < 2) continue;
      for (const less of [Math.floor(n / 2), n - 1]) {
        yield encode({ base, edits: others({ ...edit, [name]: less }) });
      }
    }
  }
}

/** Recovery of a node's data directory at startup. */
export const journal: Target = {
  name: 'journal',
  weight: 0.4,
  seeds: [
    ...Array.from({ length: BASES }, (_, base) => encode({ base, edits: [] })),
    ...storedCases('journal').map(({ bytes }) => bytes),
  ],
  mutate,
  run,
  smaller,
};
