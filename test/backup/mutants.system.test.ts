import { expect } from 'chai';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type * as rebuilding from '../../src/backup/rebuild.js';
import { readRecoverySource } from '../../src/backup/recovery-source.js';
import { JournalSummaryBuilder } from '../../src/core/types/journal-summary.js';
import { agentIndex, entry, round } from '../../src/core/types/ids.js';
import { RECOVERED_ROUND_JUMP } from '../../src/core/types/limits.js';
import type * as base from '../../src/journal/base.js';
import { initialise } from '../../src/journal/identity.js';
import type * as journal from '../../src/journal/journal.js';
import { accepted, DIRECTORY, MEMBERS, newDisk, Opened, recover, segment, SELF } from '../journal/support.js';
import { buildMutant, expectInTable, type SourcePatch } from '../support/build-mutant.js';

let root = '';
before(async () => {
  root = await mkdtemp(join(tmpdir(), 'paxosd-mistakes-'));
});
after(() => rm(root, { recursive: true, force: true }));

/** Checks that the fence survives in the journal's base after its records are compacted. */
async function keepsFence({ readBase, writeBase }: typeof base): Promise<void> {
  const storage = await newDisk();
  const before = new JournalSummaryBuilder();
  before.add({
    verdict: 'promised',
    round: round(7),
    owner: agentIndex(0),
    entry: entry(3),
    generation: 2,
  });
  const written = { segment: 1, group: 1, first: entry(3), before };
  await writeBase(storage, DIRECTORY, MEMBERS, written);
  const read = await readBase(storage, DIRECTORY, MEMBERS);
  expect(new JournalSummaryBuilder(read.before)).to.deep.equal(before);
}

/** Checks that a power failure loses no durable record when segments are prepared in the background. */
async function keepsSegments({ openJournal }: typeof journal): Promise<void> {
  const storage = await newDisk();
  storage.rest = () => Promise.resolve();
  const opened = await Opened.on(storage, {}, openJournal);
  let written = 0;
  while (opened.journal.size().begun < 2) await opened.write(accepted(written++, 'x'.repeat(300)));
  expect(storage.paths()).to.include(segment(2));
  expect(await recover(storage.crash(() => false, false))).to.have.length(written);
  await opened.journal.close();
}

let made = 0;

/** Checks that clusters rebuilt from one directory start at distinct rounds above those of the original. */
async function startsAtDistinctRounds({ rebuild }: typeof rebuilding): Promise<void> {
  const directory = join(root, String(made++));
  await initialise(directory, { self: SELF, agents: [SELF], segment_bytes: 4096 });
  const source = await readRecoverySource(directory);
  const rounds: number[] = [];
  try {
    for (let times = 0; times < 2; times++) {
      const next = join(root, String(made++));
      await rebuild([source], SELF, next);
      const rebuilt = await readRecoverySource(next);
      await rebuilt.close();
      rounds.push(rebuilt.state.proposer.used);
    }
  } finally {
    await source.close();
  }
  for (const used of rounds) expect(used).to.be.above(RECOVERED_ROUND_JUMP);
  expect(rounds[0]).not.to.equal(rounds[1]);
}

interface Mutant {
  readonly change: SourcePatch;
  /** The check that detects the mutant. */
  readonly check: (change: SourcePatch) => Promise<void>;
}

const checkFence = async (change: SourcePatch): Promise<void> =>
  keepsFence(await buildMutant(['journal/base'], [change]));
const checkSegments = async (change: SourcePatch): Promise<void> =>
  keepsSegments(await buildMutant(['journal/journal'], [change]));
const checkRounds = async (change: SourcePatch): Promise<void> =>
  startsAtDistinctRounds(await buildMutant(['backup/rebuild'], [change]));

const JUMP = 'RECOVERED_ROUND_JUMP + randomInt(Math.ceil(capacity * RECOVERED_ROUND_SHARE))';
const FLUSH = 'await storage.syncDirectory(journalPath(directory));\n}\n\n/** Writes `contents`';

const MUTANTS: Readonly<Record<string, Mutant>> = {
  fence_not_in_base: {
    change: ['fence: fence === 0 ? undefined : fence,', ''],
    check: checkFence,
  },
  prepared_name_not_flushed: {
    change: [FLUSH, `if (pace === undefined) ${FLUSH}`],
    check: checkSegments,
  },
  rebuilt_at_old_rounds: { change: [JUMP, '1'], check: checkRounds },
  rebuilt_at_same_rounds: { change: [JUMP, 'RECOVERED_ROUND_JUMP + 1'], check: checkRounds },
};

describe('mutants of the journal and of rebuilding (tools/mutants/README.md)', () => {
  it('have checks that pass on the unmodified sources', async () => {
    const right = new Map(Object.values(MUTANTS).map(({ check, change }) => [check, change[0]]));
    for (const [check, text] of right) await check([text, text]);
  });

  for (const [name, { change, check }] of Object.entries(MUTANTS)) {
    it(`${name} is detected`, async () => {
      const failure = await check(change).then(
        () => 'nothing',
        (error: unknown) => String(error),
      );
      expect(failure).to.match(/^(AssertionError|JournalError): /);
    });
  }

  it('are listed in tools/mutants/README.md', () => expectInTable(Object.keys(MUTANTS)));
});
