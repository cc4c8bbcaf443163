import { join } from 'node:path';
import { expect } from 'chai';
import { replicaPath, Replica } from '../../src/keep/replica/replica.js';
import { ChangeCapture } from '../../src/keep/primary/capture.js';
import { formatHold, formatChunk } from '../../src/keep/common/log-entries.js';
import { WorkingFiles } from '../../src/keep/program/working-files.js';
import { needsPython } from '../support/python.js';
import { useSqlite } from './support.js';

const SESSION = 7;
const COMMITS = 20;

describe('keep, a program with several databases', function () {
  needsPython();
  this.timeout(60_000);
  const sqlite = useSqlite();

  it('has them on all nodes as they were at one moment, in this epoch and the next', async () => {
    const { program } = sqlite;
    const kept = join(sqlite.folder, 'kept');
    const copy = new Replica(kept);
    const paths = [sqlite.path(), sqlite.path(), sqlite.path()] as const;
    const files = new WorkingFiles(paths);
    let epoch = 0;
    let no = 0;
    const next = (): ChangeCapture => {
      no = 0;
      const hold = formatHold({ epoch: ++epoch, node: 1, session: SESSION, files: paths.length });
      expect(copy.handle(hold, SESSION, 0)).to.equal(`{"counts":${epoch}}`);
      const lost = (): never => expect.fail('lost track');
      return new ChangeCapture({ paths, log: () => undefined, onLost: lost });
    };
    const ship = async (databases: ChangeCapture): Promise<void> => {
      const count = (await databases.poll()) ?? 0;
      for (let i = 0; i < count; i++) {
        const part = databases.part(i) ?? expect.fail('no part');
        const value = formatChunk({ epoch, no: ++no, is_last: i === count - 1, ...part });
        expect(copy.handle(value, SESSION, 0)).to.equal(`{"counts":${epoch}}`);
      }
      if (count === 0) return;
      databases.confirm();
      files.own();
    };
    const reader = sqlite.another();
    const last = async (number: number): Promise<number> => {
      const path = `file:${replicaPath(kept, number)}?immutable=1`;
      const [row = []] = await reader.run(path, 'select max(n) from t');
      await reader.close(path);
      return Number(row[0]);
    };

    // The third one isn't there yet.
    for (const path of paths.slice(0, 2)) await program.run(path, 'create table t (n)');
    let databases = next();
    await ship(databases);
    let n = 0;
    const write = async (): Promise<void> => {
      for (const path of paths.slice(0, 2)) await program.run(path, `insert into t values (${n})`);
    };
    const writing = (async () => {
      while (n++ < COMMITS) await write();
    })();
    while (n <= COMMITS) {
      await ship(databases);
      const [first, second] = [await last(0), await last(1)];
      expect(first, 'what the second one was written after').to.be.within(second, second + 1);
    }
    await writing;
    await ship(databases);
    expect([await last(0), await last(1)]).to.deep.equal([COMMITS, COMMITS]);
    databases.close();
    for (const path of paths.slice(0, 2)) await program.close(path);

    databases = next();
    expect(await files.replace(kept, epoch)).to.have.length(0);
    await databases.follow();
    await program.run(paths[1], 'insert into t values (1000)');
    await program.run(paths[2], 'create table t as select 2000 n');
    await ship(databases);
    expect([await last(0), await last(1), await last(2)]).to.deep.equal([COMMITS, 1000, 2000]);
    databases.close();
  });
});
