import { expect } from 'chai';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdir, mkdtemp, readdir, rm, stat, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { newAgent, recover } from '../../src/core/agent.js';
import { NewDirectory } from '../../src/backup/new-directory.js';
import { predecessorsOf, rebuild, recoverLog, type RecoveredLog } from '../../src/backup/rebuild.js';
import { readRecoverySource, type RecoverySource } from '../../src/backup/recovery-source.js';
import { install } from '../../src/core/safety/installation.js';
import { decreeOfConfiguration, KEYS_FORMAT } from '../../src/core/types/configuration.js';
import { NO_OP } from '../../src/core/types/decree.js';
import type { Address } from '../../src/core/types/address.js';
import { agentIndex, entry, round, memberId } from '../../src/core/types/ids.js';
import { firstMembers, type Member } from '../../src/core/types/membership.js';
import { initialise, readIdentity } from '../../src/journal/identity.js';
import { addresses, config, decree as decreeOf, hello } from '../support/make.js';
import { OneAgent } from '../support/one-agent.js';
import { urlOf } from '../support/project.js';

const MEMBERS = firstMembers(addresses(3)).members;
const FOURTH: Member = { id: memberId(4), address: addresses(4)[3]!, journal: '', role: 'voter' };

/** Recovers from the directories of `present`, in a cluster of three that had begun to promote a fourth member. */
function left(...present: number[]): RecoveredLog {
  return recoverLog(present.map((self) => source(self)));
}

/** `cluster` is the name of a rebuilt cluster. */
function source(self: number, cluster?: string): RecoverySource {
  const list = { next: 5, members: [...MEMBERS, FOURTH] };
  const decree = decreeOfConfiguration({ no: 1, cluster: 'c', format: 2, list });
  const state = newAgent({ ...config(self, 3), cluster });
  recover(state, { verdict: 'accepted', entry: entry(0), round: round(0), owner: agentIndex(0), decree });
  const identity = { self: addresses(4)[self]!, agents: addresses(3), journal: `j${self}`, cluster };
  const nothing = async function* () {
    await Promise.resolve();
    yield [];
  };
  const read = (): Promise<[]> => Promise.resolve([]);
  return {
    directory: `d${self}`,
    identity,
    state,
    journal: { batches: 5, notes: new Map() },
    snapshots: [],
    read,
    entries: nothing,
    attachments: { run: () => Promise.resolve() },
    close: async () => {},
  };
}

describe('recovery during a change of voters', () => {
  it('is complete with a majority of both the old and the new voters', () => {
    expect(left(0, 1, 2)).to.deep.include({ is_all: true, known: 0 });
  });

  it('reports possible loss if the new voters could have continued, and lists the voters', () => {
    expect(left(0, 1)).to.deep.include({ is_all: false, voters: [1, 2, 3, 4], present: [1, 2] });
    expect(left(0)).to.deep.include({ is_all: false, voters: [1, 2, 3], present: [1] });
  });
});

describe('recovery from a directory that may lack votes', () => {
  /** Recovers from three directories. The first has this note about the second. */
  function withNote(journal: string, reached: number): RecoveredLog {
    const first = source(0);
    const notes = new Map([[agentIndex(1), { journal, life: '', reached }]]);
    return recoverLog([{ ...first, journal: { ...first.journal, notes } }, source(1), source(2)]);
  }

  it('counts the directory that the others have recorded', () => {
    expect(withNote('j1', 5)).to.deep.include({ is_all: true, doubts: [] });
  });

  it('refuses the directories of two clusters that were initialized with the same addresses', () => {
    const noting = (self: number, peer: number): RecoverySource => {
      const notes = new Map([[agentIndex(peer), { journal: 'other', life: '', reached: 0 }]]);
      return { ...source(self), journal: { batches: 5, notes } };
    };
    expect(() => recoverLog([source(0), noting(1, 2), noting(2, 1)])).to.throw('different clusters');
  });

  it('does not count a new disk or an older copy', () => {
    expect(withNote('other', 0)).to.deep.include({ is_all: false, present: [1, 3] });
    expect(withNote('other', 0).doubts[0]?.reason).to.include('a new disk');
    expect(withNote('j1', 6)).to.deep.include({ is_all: false, present: [1, 3] });
    expect(withNote('j1', 6).doubts[0]?.reason).to.include('an older copy');
  });
});

describe('recovery from a member that stopped after catching up', () => {
  it('includes the entries that it fetched without voting, beyond its recorded commit index', () => {
    const one = source(0);
    const decree = { ...NO_OP, value: 'fetched' };
    recover(one.state, { verdict: 'learnt', entry: entry(1), decree, peer: agentIndex(1) });
    expect(recoverLog([one]).accepted.slice(1)).to.deep.equal([decree]);
  });
});

describe('recovery of a keyed request', () => {
  it('retains it only after the entry of its format', () => {
    const one = source(0);
    const keyed = decreeOf('keyed', 2 ** 40, 1);
    const raise = decreeOfConfiguration({ no: 2, cluster: 'c', format: KEYS_FORMAT });
    recover(one.state, { verdict: 'learnt', entry: entry(2), decree: keyed, peer: agentIndex(1) });
    expect(recoverLog([one]).accepted.slice(1)).to.deep.equal([NO_OP, NO_OP]);
    recover(one.state, { verdict: 'learnt', entry: entry(1), decree: raise, peer: agentIndex(1) });
    expect(recoverLog([one]).accepted.slice(1)).to.deep.equal([raise, keyed]);
  });
});

describe('a rebuilt cluster', () => {
  it('keeps its name when the log or a snapshot names the original cluster', () => {
    const { state } = source(0, 'new');
    recover(state, { verdict: 'committed', committed: entry(1) });
    expect(state.learner).to.include({ committed: 1 });
    expect(state.learner.configuration).to.deep.equal({ cluster: 'new', format: 2 });
    const configuration = { cluster: 'old', format: 2 };
    install(state, { entry: entry(9), configuration, sessions: [], floor: 0, answers: [] });
    expect(state.learner).to.include({ committed: 9 });
    expect(state.learner.configuration?.cluster).to.equal('new');
  });

  it('records its predecessors and the ends of their logs', () => {
    const one = source(0);
    recover(one.state, { verdict: 'committed', committed: entry(1) });
    expect(predecessorsOf(one, 1)).to.eql([{ cluster: 'c', entry: 1 }]);
    let { identity } = one;
    for (let end = 1; end <= 1000; end++) {
      identity = { ...identity, before: predecessorsOf({ ...one, identity }, end) };
    }
    expect([identity.before?.length, identity.before?.at(-1)?.entry]).to.eql([64, 1000]);
    const again = { ...source(0, 'new'), identity: { ...one.identity, before: predecessorsOf(one, 1) } };
    expect(predecessorsOf(again, 5)).to.eql([
      { cluster: 'c', entry: 1 },
      { cluster: 'new', entry: 5 },
    ]);
    expect(predecessorsOf(source(0), 1)).to.eql([]);
  });

  it('starts its session ids at an offset, and knows no session below it', () => {
    const idsOf = (skipped_ids: number): string[] => {
      const one = new OneAgent(0, 3, { skipped_ids }).lead();
      const replies = [1, 2].flatMap((n) => one.client(n, hello()).replyTexts(n));
      const id = Number(replies[0]!.split(' ')[1]);
      expect(one.client(3, hello(id - 1)).replyTexts(3)).to.deep.equal(['0: no-such-session']);
      expect(one.client(4, hello(id)).replyTexts(4)).to.deep.equal([replies[0]]);
      return replies;
    };
    const [first, second] = [255, 32_767].map(idsOf);
    expect(first).to.deep.equal(['connected 256', 'connected 257']);
    expect(second).to.deep.equal(['connected 32768', 'connected 32769']);
  });

  it('is recovered only from its own directories', () => {
    expect(() => recoverLog([source(0, 'new'), source(1)])).to.throw(
      'd0 and d1 belong to different clusters',
    );
    expect(() => recoverLog([source(0, 'new'), source(1, 'other')])).to.throw('different clusters');
    expect(recoverLog([source(0, 'new'), source(1, 'new'), source(2, 'new')]).is_all).to.equal(true);
  });

  it('is created in an empty directory, which may be a mount point', async () => {
    const directory = await mkdtemp(join(tmpdir(), 'paxosd-rebuild-'));
    try {
      const [old, mounted] = ['old', 'mounted'].map((name) => join(directory, name)) as [string, string];
      const [self] = addresses(1) as [Address];
      await initialise(old, { self, agents: [self], segment_bytes: 4096 });
      await mkdir(join(mounted, 'lost+found'), { recursive: true });
      const { ino } = await stat(mounted);
      const one = await readRecoverySource(old);
      try {
        const beside = join(mounted, 'mounted.part');
        await mkdir(join(beside, 'journal'), { recursive: true });
        const refused = await rebuild([one], self, mounted).catch(String);
        expect(refused).to.include(
          `${beside} is not empty. It belongs to an earlier or running attempt. Remove it if none is running.`,
        );
        await rm(beside, { recursive: true });
        await rebuild([one], self, mounted, true);
        expect(await rebuild([one], self, mounted).catch(String)).to.include(
          'Specify an empty or new directory',
        );
      } finally {
        await one.close();
      }
      expect((await stat(mounted)).ino).to.equal(ino);
      expect(await readdir(directory)).to.have.members(['old', 'mounted']);
      expect(await readdir(mounted)).to.have.members([
        'application.json',
        'identity.json',
        'journal',
        'lost+found',
        'needs-key',
      ]);
      await (await readRecoverySource(mounted)).close();
    } finally {
      await rm(directory, { recursive: true });
    }
  });

  it('leaves no files if the command is interrupted', async () => {
    const directory = await mkdtemp(join(tmpdir(), 'paxosd-rebuild-'));
    try {
      const self = { address: '127.0.0.1', port: '7001' };
      const script = `
        import { NewDirectory } from '${urlOf('dist/src/backup/new-directory.js').href}';
        const self = ${JSON.stringify(self)};
        await NewDirectory.make('new', { self, agents: [self] });
        process.kill(process.pid, 'SIGTERM');
        setInterval(() => {}, 1000);`;
      const child = spawn(process.execPath, ['--input-type=module', '-e', script], {
        cwd: directory,
        stdio: 'inherit',
      });
      expect(await once(child, 'exit')).to.deep.equal([null, 'SIGTERM']);
      expect(await readdir(directory)).to.deep.equal([]);
    } finally {
      await rm(directory, { recursive: true });
    }
  });

  for (const format of [3, 4]) {
    it(`is refused by releases that would misread its initial snapshot of format ${format}`, async () => {
      const directory = await mkdtemp(join(tmpdir(), 'paxosd-rebuild-'));
      try {
        const [self] = addresses(1) as [Address];
        const made = await NewDirectory.make(join(directory, 'old'), { self, agents: [self] });
        const { snapshots, part } = made;
        await snapshots.makeDirectory();
        const draft = snapshots.begin(entry(5));
        await writeFile(draft.app_file, 'state');
        const configuration = { cluster: 'c'.repeat(32), format };
        const about = { entry: entry(5), configuration, floor: 0, sessions: [], answers: [] };
        await snapshots.finish(draft, { ...about, time_ms: 1_000 });
        await made.startAfterSnapshot(entry(5), format);
        await made.finish(round(0));
        const one = await readRecoverySource(part);
        await rebuild([one], self, join(directory, 'new'));
        await one.close();
        expect(await readIdentity(join(directory, 'new'))).to.include({ format });
      } finally {
        await rm(directory, { recursive: true });
      }
    });
  }
});
