import { expect } from 'chai';
import { copyFile, mkdir, readFile, truncate } from 'node:fs/promises';
import { join } from 'node:path';
import { KvStore } from '../../clients/typescript/kv.js';
import { newAgent, recover } from '../../src/core/agent.js';
import { entry } from '../../src/core/types/ids.js';
import { textOf } from '../../src/core/types/value.js';
import { readIdentity, membersOf } from '../../src/journal/identity.js';
import { openJournal, type Journal } from '../../src/journal/journal.js';
import { printJournal } from '../../src/journal/print.js';
import { journalPath, segmentPath, SEGMENT_BYTES } from '../../src/journal/segment.js';
import { config } from '../support/make.js';
import { urlOf } from '../support/project.js';
import { useTempDirectory } from '../support/temp-directory.js';

const RELEASED = urlOf('test/journal/released/');

describe('a data directory of release 0.1.0 (test/journal/released/README.md)', () => {
  const directory = useTempDirectory();

  beforeEach(async () => {
    await mkdir(journalPath(directory()));
    await copyFile(new URL('identity.json', RELEASED), join(directory(), 'identity.json'));
    await copyFile(new URL('0000000001.log', RELEASED), segmentPath(directory(), 1));
    await truncate(segmentPath(directory(), 1), SEGMENT_BYTES);
  });

  async function open(): Promise<{ journal: Journal; state: ReturnType<typeof newAgent> }> {
    const { agents, self } = membersOf(await readIdentity(directory()));
    const state = newAgent({ ...config(self, agents.length), agents });
    const journal = await openJournal({
      directory: directory(),
      agents,
      onRecord: (record) => recover(state, record),
      onDurable: () => undefined,
      onFailure: (error) => expect.fail(error.message),
      log: () => undefined,
    });
    return { journal, state };
  }

  it('opens completely and is not modified', async () => {
    const before = await readFile(segmentPath(directory(), 1));
    const { journal, state } = await open();
    expect(state.learner.committed).to.equal(2);
    expect(state.acceptor.length).to.equal(3);
    expect(state.acceptor.promised).to.deep.equal({ round: 2, owner: 2 });
    expect(state.proposer.used).to.equal(1);
    const read = await journal.readRange(entry(0), { entries: 9, bytes: 1e6 });
    const store = new KvStore();
    expect(read.map(({ decree }) => JSON.parse(store.apply(textOf(decree.value))) as unknown)).to.deep.equal([
      { ok: true, value: 'hello world' },
      { ok: true, value: 'blé 𝄞' },
      { ok: true, value: 'blé 𝄞' },
    ]);
    await journal.close();
    expect((await readFile(segmentPath(directory(), 1))).equals(before)).to.equal(true);
    expect(await readIdentity(directory())).not.to.have.property('format');
  });

  it('is printed as valid', async () => {
    const printing = printJournal(directory());
    let next = await printing.next();
    while (next.done !== true) next = await printing.next();
    expect(next.value).to.include({ ok: true, groups: 5, entries: 3, committed: 2 });
  });

  it('can be compacted', async () => {
    const { journal } = await open();
    await journal.compact(entry(2));
    await journal.close();
    expect(await readIdentity(directory())).to.include({ format: 2 });
  });
});
