import { expect } from 'chai';
import { mkdtemp, rm, writeFile, readFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { newKeyLine } from '../../src/keys/cluster-key.js';
import { watchFiles } from '../../src/keys/file-watch.js';
import { beginRotation, finishRotation } from '../../src/keys/key-file.js';
import { watchKeyring } from '../../src/keys/keyring-watch.js';
import { Inbox } from '../net/support.js';

describe('keys, watched files', () => {
  /** What happens when a file has these texts, one after the other; an Error: it can't be read. */
  async function watch(...texts: readonly (string | Error)[]): Promise<string[]> {
    const told: string[] = [];
    const looks: (() => void)[] = [];
    let now: string | Error = 'one';
    let looked: () => void = () => undefined;
    const end = watchFiles({
      text: 'one',
      read: () => {
        setImmediate(looked);
        return now instanceof Error ? Promise.reject(now) : Promise.resolve(now);
      },
      take: (text) => {
        if (text.startsWith('bad')) throw new Error(text);
        told.push(`takes ${text}`);
      },
      onRefused: ({ message }) => told.push(`refuses ${message}`),
      every: (look) => {
        looks.push(look);
        return () => void looks.pop();
      },
    });
    for (const text of texts) {
      now = text;
      const done = new Promise<void>((resolve) => (looked = resolve));
      looks[0]?.();
      await done;
    }
    end();
    expect(looks).to.deep.equal([]);
    return told;
  }

  it('are taken when they have changed', async () => {
    expect(await watch('one', 'two', 'two', 'one')).to.deep.equal(['takes two', 'takes one']);
  });

  it('are refused once if they are no good, and all stays as it was', async () => {
    const gone = new Error('gone');
    expect(await watch('bad', 'bad', 'worse', 'one')).to.deep.equal([
      'refuses bad',
      'takes worse',
      'takes one',
    ]);
    expect(await watch(gone, gone, 'one', gone)).to.deep.equal(['refuses gone', 'refuses gone']);
    expect(await watch('bad 1', 'bad 2', 'one', 'two')).to.deep.equal([
      'refuses bad 1',
      'refuses bad 2',
      'takes two',
    ]);
  });
});

describe('keys, a watched key file', () => {
  let folder = '';
  before(async () => {
    folder = await mkdtemp(join(tmpdir(), 'paxosd-watch-'));
  });
  after(() => rm(folder, { recursive: true }));

  it('is taken when its key was exchanged, unless it lacks the one in force', async () => {
    const path = join(folder, 'cluster.key');
    await writeFile(path, newKeyLine(), { mode: 0o600 });
    const told = new Inbox<string>('news');
    let look = (): void => undefined;
    const watch = await watchKeyring(path, {
      onTaken: ({ keys }) => told.push(`${keys.length} keys`),
      onRefused: ({ message }) => told.push(message),
      every: (act) => {
        look = act;
        return () => (look = () => undefined);
      },
    });
    const [old] = watch.keyring.keys;
    const right = await readFile(path, 'utf8');
    await writeFile(path, newKeyLine());
    look();
    expect(await told.next()).to.include(`does not contain the active key ${old.name}, which stays in use`);
    expect(watch.keyring.keys).to.deep.equal([old]);

    await writeFile(path, right);
    const [fresh] = (await beginRotation(path)).keys;
    look();
    expect(await told.next()).to.equal('2 keys');
    await finishRotation(path);
    look();
    expect(await told.next()).to.equal('1 keys');
    expect(watch.keyring.keys.map(({ name }) => name)).to.deep.equal([fresh.name]);
    watch.end();
  });
});
