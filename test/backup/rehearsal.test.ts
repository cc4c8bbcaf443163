import { expect } from 'chai';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { rehearse, type Rehearsal } from '../../src/backup/rehearsal.js';
import { SnapshotRoundTrip } from '../../src/backup/snapshot-round-trip.js';
import type { RecoverySource } from '../../src/backup/recovery-source.js';
import type { Decree } from '../../src/core/types/decree.js';
import { entry } from '../../src/core/types/ids.js';
import { decreeOfSystemEntry } from '../../src/core/types/system-entry.js';
import { PendingActions } from '../../src/app/stream/pending-actions.js';
import { urlOf } from '../support/project.js';
import { useTempDirectory } from '../support/temp-directory.js';
import { mockBackup } from './mock-backup.js';

/**
 * An application that adds `step` to a counter, and from 3 responds with `word`. `saved` is the expression that it
 * saves.
 */
const counter = (step: number, word: string, saved = 'count'): string => `
import { readFileSync, writeFileSync } from 'node:fs';
import { runApp } from '${urlOf('dist/clients/typescript/app.js').href}';
let count = 0;
const state = { save: (path) => writeFileSync(path, String(${saved})), load: (path) => { count = Number(readFileSync(path, 'utf8')); } };
await runApp((value) => {
  if (value === 'end') process.exit(7);
  count += ${step};
  return count < 3 ? 'few' : '${word} ' + count;
}, { state });
`;

/**
 * An application that responds with the log time and its fired alarms. Each request sets an alarm four seconds later.
 */
const timed = (word: string, end = ''): string => `
import { runApp } from '${urlOf('dist/clients/typescript/app.js').href}';
let fired = '';
await runApp(
  (value, { time_ms, later }) => {
    later(value, time_ms + 4000);
    return '${word} ' + time_ms + ', fired ' + fired;
  },
  { later: (value) => { fired += value + '${end}'; } },
);
`;

async function rehearsed(source: RecoverySource, app: string, against: string): Promise<Rehearsal> {
  return rehearse({ backup: source, app, against, timeout_ms: 10_000, log: () => undefined });
}

describe('a rehearsal', () => {
  const root = useTempDirectory('suite');

  async function program(name: string, text: string): Promise<string> {
    const file = join(root(), `${name}.mjs`);
    await writeFile(file, text);
    return `node ${file}`;
  }

  const backup = (
    values: readonly (string | Decree)[],
    first?: number,
    counted?: number,
  ): Promise<RecoverySource> => mockBackup(root(), values, first, counted);

  let old = '';
  let renamed = '';
  before(async () => {
    old = await program('old', counter(1, 'many'));
    renamed = await program('renamed', counter(1, 'lots'));
  });

  it('compares the responses of two versions to all requests in a backup', async () => {
    const found = await rehearsed(await backup(['a', 'b', 'c', 'd']), renamed, old);
    expect(found).to.deep.include({ from: 0, compared: 4, different: 2 });
    expect(found.first).to.include({ entry: 2, asked: 'c', told: 'many 3', answer: 'lots 3' });
  });

  it('starts from the snapshot of a compacted log', async () => {
    const found = await rehearsed(await backup(['x', 'y'], 50, 7), old, old);
    expect(found).to.deep.equal({
      from: 50,
      compared: 2,
      different: 0,
      versions: { outcome: 'equal' },
      second_run: { at: 51, has_database: false, states: { outcome: 'equal', entry: 51 } },
    });
    const other = await rehearsed(await backup(['x', 'y'], 50, 7), renamed, old);
    expect(other.first).to.include({ entry: 50, asked: 'x', told: 'many 8', answer: 'lots 8' });
  });

  it('reports a different response after a snapshot round trip', async () => {
    const lossy = await program('forgetful', counter(1, 'many', 'Math.min(count, 1)'));
    const found = await rehearsed(await backup(['a', 'b', 'c', 'd', 'e', 'f']), lossy, old);
    expect(found).to.deep.include({ compared: 6, different: 0 });
    expect(found.second_run).to.deep.include({
      at: 3,
      first: { entry: 3, asked: 'd', without: 'many 4', answer: 'few' },
    });
  });

  it('bounds the responses that it stores for the round trip', () => {
    expect(new SnapshotRoundTrip(entry(10), entry(20)).at).to.equal(15);
    expect(new SnapshotRoundTrip(entry(10), entry(99_999_999)).at).to.equal(99_900_000);
  });

  it('passes the cluster time and alarms to the applications', async () => {
    const clock = await program('clock', timed('at'));
    const actions = new PendingActions();
    actions.answered(entry(1), { later: [{ value: 'a', at_ms: 5_000 }] });
    const [of = ''] = actions.open.keys();
    const log = [
      decreeOfSystemEntry({ time_ms: 1_000 }),
      'a',
      decreeOfSystemEntry({ time_ms: 5_000, of }),
      'b',
    ];
    const found = await rehearsed(await backup(log), await program('late', timed('since')), clock);
    expect(found).to.deep.include({ from: 0, compared: 3, different: 2 });
    expect(found.first).to.include({ entry: 1, told: 'at 1000, fired ', answer: 'since 1000, fired ' });
    const last = await rehearsed(await backup(log), await program('other', timed('at', '!')), clock);
    expect(last.first).to.include({ entry: 3, told: 'at 5000, fired a', answer: 'at 5000, fired a!' });
    expect(await rehearsed(await backup(['x']), clock, clock)).to.include({ compared: 1, different: 0 });
  });

  it('reports which application exits, and at which entry', async () => {
    const error = await rehearsed(await backup(['end']), renamed, old).catch((thrown: unknown) => thrown);
    expect(String(error)).to.match(
      /--(app|against): the program exited with code 7 while (saving a snapshot or )?processing entry 0$/,
    );
  });

  it('has nothing to compare without requests', async () => {
    expect(await rehearsed(await backup([]), old, old)).to.eql({ from: 0, compared: 0, different: 0 });
  });
});
