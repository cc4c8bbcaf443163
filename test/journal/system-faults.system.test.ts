import { expect } from 'chai';
import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { entry } from '../../src/core/types/ids.js';
import { textOf } from '../../src/core/types/value.js';
import { ApplicationMetadata } from '../../src/journal/application-metadata.js';
import { readBase } from '../../src/journal/base.js';
import { writeNewJournal } from '../../src/journal/identity.js';
import { ResponseDigests } from '../../src/journal/response-digests.js';
import { identityPath, listSegments, segmentPath } from '../../src/journal/segment.js';
import { disk } from '../../src/journal/storage.js';
import { removeUnfinished } from '../../src/journal/unfinished.js';
import { useDiskSweeps } from './disk-sweep.js';
import { accepted, endOf, IDENTITY, MEMBERS, Opened, SEGMENT_BYTES } from './support.js';

/** Two of these fill a segment. */
const valueOf = (n: number): string => `value ${n}`.padEnd(500, '.');

/** Writes a journal with `count` entries, and leaves no preallocation running. */
async function create(directory: string, count: number): Promise<void> {
  await writeNewJournal(disk, directory, IDENTITY, SEGMENT_BYTES);
  const opened = await Opened.on(disk, { directory });
  for (let n = 0; n < count; n++) await opened.write(accepted(n, valueOf(n)));
  await opened.journal.close();
}

async function expectEntries({ journal }: Opened, first: number, end: number): Promise<void> {
  for (let n = first; n < end; n++) {
    const { decree } = await journal.read(entry(n));
    expect(textOf(decree.value)).to.equal(valueOf(n));
  }
}

/** Checks that the next start finds the entries, and can append another. */
async function expectRecovery(directory: string, first: number, end: number): Promise<void> {
  const opened = await Opened.on(disk, { directory });
  await opened.write(accepted(end, valueOf(end)));
  await expectEntries(opened, first, end + 1);
  await opened.journal.close();
}

describe('the journal, when a system call fails', () => {
  const sweep = useDiskSweeps();

  sweep(
    'retains the durable records across appends and new segments',
    17,
    async ({ directory, withFault }) => {
      await create(directory, 0);
      const opened = await Opened.on(disk, { directory });
      await withFault(async () => {
        try {
          for (let n = 0; n < 5; n++) await opened.write(accepted(n, valueOf(n)));
        } finally {
          await opened.journal.close();
        }
      });
      await expectRecovery(directory, 0, opened.journal.durable);
    },
  );

  for (const is_repeated of [true, false]) {
    const title = is_repeated ? 'completes a compaction that is repeated' : 'restarts after a compaction';
    sweep(title, 23, async ({ directory, withFault }) => {
      await create(directory, 6);
      const opened = await Opened.on(disk, { directory });
      await withFault(async () => {
        await expectEntries(opened, 1, 3);
        await opened.journal.compact(entry(4));
      });
      if (is_repeated) {
        await opened.journal.compact(entry(4));
        const { segment } = await readBase(disk, directory, MEMBERS);
        expect(segment).to.be.above(1);
        expect((await listSegments(disk, directory, segment)).leftovers).to.deep.equal([]);
      }
      await opened.journal.close();
      await expectRecovery(directory, 4, 6);
    });
  }

  for (const is_torn of [false, true]) {
    sweep(
      `recovers all records or none after a ${is_torn ? 'torn write' : 'stop'}`,
      29,
      async ({ directory, withFault }) => {
        await create(directory, 4);
        const count = is_torn ? 3 : 4;
        if (is_torn) {
          const bytes = readFileSync(segmentPath(directory, 2));
          writeFileSync(segmentPath(directory, 2), bytes.fill(0, endOf(bytes) - 100));
        }
        await withFault(async () => {
          const opened = await Opened.on(disk, { directory }).catch((error: unknown) => {
            // Damage comes with the advice to replace the member.
            expect(String(error)).not.to.match(/damaged|missing/);
            throw error;
          });
          expect(opened.recovered).to.have.length(count);
          await opened.journal.close();
        });
        await expectRecovery(directory, 0, count);
      },
    );
  }

  sweep('is not mistaken for the remains of an initialisation', 2, async ({ directory, withFault }) => {
    await create(directory, 1);
    rmSync(identityPath(directory));
    rmSync(segmentPath(directory, 2));
    await withFault(() => removeUnfinished(directory, ['journal']));
    expect(existsSync(segmentPath(directory, 1))).to.equal(true);
  });

  sweep('retains the metadata of the application', 5, async ({ directory, withFault }) => {
    const open = (): Promise<ApplicationMetadata> => ApplicationMetadata.open(disk, directory);
    await (await open()).keep({ is_foreign: true });
    await withFault(async () => (await open()).begin(entry(5)));
    expect((await open()).files).to.equal('foreign');
  });

  sweep('stores response digests again when the fault ends', 3, async ({ directory, withFault }) => {
    const open = (): Promise<ResponseDigests> => ResponseDigests.open(disk, directory, () => undefined);
    const earlier = await open();
    earlier.set(entry(1), 11);
    await earlier.close();
    const digests = (await withFault(open))!;
    digests.set(entry(5_000), 22);
    await digests.close();
    const stored = await open();
    expect([stored.get(entry(1)), stored.get(entry(5_000))]).to.deep.equal([11, 22]);
  });
});
