import { expect } from 'chai';
import { existsSync } from 'node:fs';
import { mkdir, readdir, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { NewDirectory, removeInterruptedRestore } from '../../src/backup/new-directory.js';
import { rebuild } from '../../src/backup/rebuild.js';
import { readRecoverySource } from '../../src/backup/recovery-source.js';
import { describeError } from '../../src/common/errors.js';
import { ATTACHMENTS_FORMAT, decreeOfConfiguration } from '../../src/core/types/configuration.js';
import { agentIndex, entry, round } from '../../src/core/types/ids.js';
import { initialise, readIdentity } from '../../src/journal/identity.js';
import { openJournal } from '../../src/journal/journal.js';
import { disk } from '../../src/journal/storage.js';
import { attachmentsPath, newAttachmentName } from '../../src/snapshots/attachments.js';
import { Snapshots } from '../../src/snapshots/snapshots.js';
import { decree } from '../journal/support.js';
import { addresses } from '../support/make.js';
import { paxosd, runToEnd } from '../support/process.js';
import { useTempDirectory } from '../support/temp-directory.js';

const AGENTS = addresses(3);
const SELF = AGENTS[0]!;
const RAISE = decreeOfConfiguration({ no: 1, cluster: 'c'.repeat(32), format: ATTACHMENTS_FORMAT });
const CONTENTS = ['chosen', 'accepted'].map((text) => Buffer.from(text));
const NAMES = CONTENTS.map((bytes) => newAttachmentName(bytes)) as [string, string];
const DECREES = NAMES.map((part, i) => decree(JSON.stringify({ hold: 1, no: i + 1, part }), 65_537, i + 1));

const ignore = (): void => undefined;

describe('attachments in copies of a data directory', () => {
  const top = useTempDirectory();

  /** Creates a member's directory in which entry 1 is chosen, and entry 2 only accepted. */
  async function member(index: number): Promise<string> {
    const directory = join(top(), `member-${index}`);
    await initialise(directory, { self: AGENTS[index]!, agents: AGENTS });
    const callbacks = { onRecord: ignore, onDurable: ignore, onFailure: ignore, log: ignore };
    const journal = await openJournal({ directory, agents: AGENTS, ...callbacks });
    for (const [at, one] of [RAISE, ...DECREES].entries()) {
      journal.append({
        verdict: 'accepted',
        round: round(1),
        owner: agentIndex(0),
        entry: entry(at),
        decree: one,
      });
    }
    journal.append({ verdict: 'committed', committed: entry(2) });
    await journal.close();
    await mkdir(attachmentsPath(directory), { recursive: true });
    for (const [i, name] of NAMES.entries()) {
      await writeFile(join(attachmentsPath(directory), name), CONTENTS[i]!);
    }
    return directory;
  }

  /** Returns the attachments of the verified result. */
  async function recover(...directories: string[]): Promise<string[]> {
    const target = join(top(), 'new');
    const sources = await Promise.all(directories.map((directory) => readRecoverySource(directory)));
    await rebuild(sources, SELF, target).finally(() => Promise.all(sources.map((one) => one.close())));
    const result = await readRecoverySource(target);
    await result.attachments.run().finally(() => result.close());
    expect(await readIdentity(target)).to.include({ format: ATTACHMENTS_FORMAT });
    return readdir(attachmentsPath(target));
  }

  it('recovers those of chosen and accepted entries, each from any member that has it intact', async () => {
    const [one, other] = [await member(0), await member(1)];
    await writeFile(join(attachmentsPath(one), NAMES[0]), 'broken');
    await rm(join(attachmentsPath(one), NAMES[1]));
    expect(await recover(one, other)).to.have.members(NAMES);
  });

  for (const [i, name] of NAMES.entries()) {
    it(`refuses to recover without that of the ${String(CONTENTS[i])} entry, and leaves nothing behind`, async () => {
      const directory = await member(0);
      const path = join(attachmentsPath(directory), name);
      await rm(path);
      expect(await recover(directory).catch(describeError)).to.include(
        `cannot copy the attachment of entry ${i + 1}: ${path} is missing. Add the data directory of another member`,
      );
      expect(await readdir(top())).to.deep.equal(['member-0']);
    });
  }

  it('recovers from a snapshot that covers the entry of a lost one', async () => {
    const directory = await member(0);
    const snapshots = await Snapshots.open({
      storage: disk,
      directory,
      randomSuffix: () => '0badcafe',
      log: ignore,
    });
    await snapshots.makeDirectory();
    const draft = snapshots.begin(entry(2));
    await writeFile(draft.app_file, 'state');
    const configuration = { cluster: 'c'.repeat(32), format: ATTACHMENTS_FORMAT };
    await snapshots.finish(draft, { entry: entry(2), configuration, floor: 0, sessions: [], answers: [] });
    await rm(join(attachmentsPath(directory), NAMES[0]));
    expect(await recover(directory)).to.deep.equal([NAMES[1]]);
  });

  it('reports a damaged one in "paxosd journal --verify"', async () => {
    const directory = await member(0);
    expect((await runToEnd(paxosd('journal', directory, '--verify'))).code).to.equal(0);
    await writeFile(join(attachmentsPath(directory), NAMES[1]), 'Accepted');
    const { code, stdout } = await runToEnd(paxosd('journal', directory, '--verify'));
    expect(stdout)
      .to.match(/^DAMAGED: /)
      .and.include(`${NAMES[1]} is damaged`);
    expect(code).to.equal(1);
  });

  it('appends no entry before its attachment', async () => {
    const made = await NewDirectory.make(join(top(), 'new'), { self: SELF, agents: [SELF] });
    try {
      made.append(RAISE);
      expect(() => made.append(DECREES[0]!)).to.throw('cannot copy entry 1 without its attachment');
    } finally {
      await made.discard(undefined);
    }
  });

  it('removes those that a killed restore has moved into the data directory', async () => {
    const directory = join(top(), 'data');
    await mkdir(attachmentsPath(directory), { recursive: true });
    await initialise(join(directory, 'data.part'), { self: SELF, agents: [SELF] });
    await removeInterruptedRestore(directory);
    expect(existsSync(attachmentsPath(directory))).to.equal(false);
  });
});
