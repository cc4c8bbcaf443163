import { expect } from 'chai';
import { join } from 'node:path';
import { NewDirectory } from '../../../src/backup/new-directory.js';
import { decreeOfConfiguration, DIRECTORY_FORMAT } from '../../../src/core/types/configuration.js';
import { round } from '../../../src/core/types/ids.js';
import { firstMembers } from '../../../src/core/types/membership.js';
import { decree } from '../../journal/support.js';
import { usePair } from '../../keep/directory/support.js';
import { crashInCommit, useSqlite } from '../../keep/support.js';
import { addresses } from '../../support/make.js';
import { needsPython } from '../../support/python.js';
import { succeed } from '../continuous/support.js';

async function writeBackup(directory: string, log: readonly string[]): Promise<void> {
  const agents = addresses(1);
  const joined = { id: 2, membership: firstMembers(agents) };
  const made = await NewDirectory.make(directory, { self: agents[0]!, agents, joined, is_backup: true });
  const app = { version: 'kept-1' };
  made.append(decreeOfConfiguration({ no: 1, cluster: 'c'.repeat(32), format: DIRECTORY_FORMAT, app }));
  for (const [i, value] of log.entries()) made.append(decree(value, 1, i + 1));
  await made.finish(round(0));
  await made.publish();
}

describe('"paxosd restore --database" of an interrupted transaction', () => {
  needsPython();
  const newPair = usePair();
  const sqlite = useSqlite();

  it('reports the rollback journal of each database that has one', async () => {
    const pair = newPair();
    // This is the layout of `--keep FILE`.
    pair.primary.ignore = ['//databases/3'];
    const databases = ['0', '1', '2'].map((name) => pair.primary.at(name));
    for (const path of databases) {
      await sqlite.program.run(path, 'create table t as select 1 as v');
      await sqlite.program.close(path);
    }
    await pair.promote();
    await crashInCommit(...databases.slice(0, 2));
    await pair.cut();
    const backup = join(pair.top, 'backup');
    await writeBackup(backup, pair.log);

    const targets = databases.map((_, i) => join(pair.top, `restored-${i}.db`));
    const output = await succeed('restore', backup, ...targets.flatMap((path) => ['--database', path]));
    const reported = targets.filter((path) => output.includes(`Keep ${path}-journal with its database.`));
    expect(reported).to.deep.equal(targets.slice(0, 2));
    for (const path of targets) {
      expect(await sqlite.program.run(path, 'select v from t')).to.deep.equal([[1]]);
      await sqlite.program.close(path);
    }
  });
});
