import { expect } from 'chai';
import { mkdtempSync } from 'node:fs';
import { join } from 'node:path';
import { PendingActions } from '../../src/app/stream/pending-actions.js';
import { rehearse, type Rehearsal } from '../../src/backup/rehearsal.js';
import { describeSecondRun, hasFailed } from '../../src/cli/commands/second-run.js';
import type { Decree } from '../../src/core/types/decree.js';
import { entry } from '../../src/core/types/ids.js';
import { decreeOfSystemEntry } from '../../src/core/types/system-entry.js';
import { PROJECT } from '../support/project.js';
import { useTempDirectory } from '../support/temp-directory.js';
import { mockBackup } from './mock-backup.js';

const APP = `${process.execPath} ${PROJECT}dist/test/support/database-app.js`;

/** No response to these depends on the state. Each half opens an account and closes it. */
const VALUES = ['a', 'b', 'c', 'd', 'e', 'f'].flatMap((name) => [
  `open ${name}`,
  `open x${name}`,
  `close x${name}`,
]);

describe('a rehearsal, comparing states', () => {
  const directory = useTempDirectory();

  const command = (traits: string): string =>
    `env -C ${mkdtempSync(join(directory(), 'app-'))} ${APP} ${traits}`;

  async function rehearsed(
    app: string,
    against?: string,
    values: readonly (string | Decree)[] = VALUES,
  ): Promise<Rehearsal> {
    const backup = await mockBackup(directory(), values);
    return rehearse({
      backup,
      app,
      ...(against !== undefined && { against }),
      timeout_ms: 20_000,
      log: () => undefined,
    });
  }

  for (const traits of ['plain', 'json digest', 'own-commits']) {
    it(`passes a correct application: ${traits}`, async () => {
      const found = await rehearsed(command(traits), command(traits));
      expect(found).to.deep.include({
        compared: VALUES.length,
        different: 0,
        versions: { outcome: 'equal' },
      });
      expect(describeSecondRun(found.second_run, 'app')).to.equal(
        'Two runs of "app" end in the same state.\n',
      );
    });
  }

  it('restores the time and the pending alarms after each load and crash', async () => {
    // Each alarm fires three requests after the one that has set it.
    const log: (string | Decree)[] = [];
    const keys: string[] = [];
    for (let i = 0; i < 12; i++) {
      const time_ms = 1000 * (i + 1);
      const of = keys[i - 3];
      log.push(decreeOfSystemEntry({ time_ms, ...(of !== undefined && { of }) }), `open n${i}`);
      const actions = new PendingActions();
      actions.answered(entry(log.length - 1), { later: [{ value: `n${i}`, at_ms: time_ms + 1 }] });
      keys.push(...actions.open.keys());
    }
    const found = await rehearsed(command('alarms'), undefined, log);
    expect(found.compared).to.equal(12 + 9);
    expect(found.second_run?.states).to.include({ outcome: 'equal' });
  });

  it('gives each version its own directory, and retains it across the crash', async () => {
    const found = await rehearsed(`${APP} private initial-row`, `${APP} private initial-row`);
    expect(found).to.deep.include({ different: 0, versions: { outcome: 'equal' } });
    // The fault shows only in a process that finds the database of its predecessor.
    expect(found.second_run?.states).to.include({ outcome: 'different' });
    expect((await rehearsed(`${APP} private`)).second_run?.states).to.include({ outcome: 'equal' });
  });

  it('passes a correct application that gets a new directory at each start', async () => {
    const app = `sh -c 'cd "$(mktemp -d -p ${directory()})" && exec ${APP}'`;
    expect((await rehearsed(app)).second_run?.states).to.include({ outcome: 'equal' });
  });

  it('passes a log of one request, and one with more requests than commits', async () => {
    for (const count of [1, 5000]) {
      const values = Array.from({ length: count }, (_, i) => `open n${i % 700}`);
      expect((await rehearsed(command(''), undefined, values)).second_run?.states).to.include({
        outcome: 'equal',
      });
    }
  });

  for (const [traits, where] of [
    ['clock', 'table accounts'],
    ['lossy-load', 'table accounts'],
    ['initial-row', 'table accounts, table sqlite_sequence'],
    ['cursor json digest', "the application's digest"],
    ['sequence json digest', "the application's digest"],
  ] as const) {
    it(`fails an application with the traits ${traits}`, async () => {
      const { second_run } = await rehearsed(command(traits));
      expect(hasFailed(second_run)).to.equal(true);
      expect(describeSecondRun(second_run, 'app')).to.include(`differ in ${where}, before entry`);
    });
  }

  it('finds a clock reading that only the first request stores', async () => {
    const { second_run } = await rehearsed(command('clock'), undefined, [
      'open a',
      'count',
      'count',
      'count',
    ]);
    expect(second_run?.states).to.deep.equal({ outcome: 'different', where: 'table accounts', entry: 2 });
  });

  it('does not compare unequal bytes, and advises a digest', async () => {
    const { second_run } = await rehearsed(command('json sequence'));
    expect(hasFailed(second_run)).to.equal(false);
    expect(describeSecondRun(second_run, 'app')).to.match(/were not compared: .*`digest`/);
  });

  it('reports, but accepts, a new version that stores its state differently', async () => {
    const { versions, second_run } = await rehearsed(command('migrated'), command(''));
    expect(versions).to.deep.equal({ outcome: 'different', where: 'the schema, table branches' });
    expect(hasFailed(second_run)).to.equal(false);
  });
});
