import { expect } from 'chai';
import { writeFile, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { newKeyLine } from '../../src/keys/cluster-key.js';
import { watchFiles } from '../../src/keys/file-watch.js';
import { beginRotation, finishRotation } from '../../src/keys/key-file.js';
import { watchKeyring } from '../../src/keys/keyring-watch.js';
import { Inbox } from '../net/support.js';
import { useTempDirectory } from '../support/temp-directory.js';

describe('keys, watched files', () => {
  /** Polls a file once for each of these contents, and returns the events. An Error makes the read fail. */
  async function watch(...texts: readonly (string | Error)[]): Promise<string[]> {
    const events: string[] = [];
    const polls: (() => void)[] = [];
    let now: string | Error = 'one';
    let polled: () => void = () => undefined;
    const end = watchFiles({
      text: 'one',
      read: () => {
        setImmediate(polled);
        return now instanceof Error ? Promise.reject(now) : Promise.resolve(now);
      },
      take: (text) => {
        if (text.startsWith('bad')) throw new Error(text);
        events.push(`takes ${text}`);
      },
      onRefused: ({ message }) => events.push(`refuses ${message}`),
      every: (poll) => {
        polls.push(poll);
        return () => void polls.pop();
      },
    });
    for (const text of texts) {
      now = text;
      const done = new Promise<void>((resolve) => (polled = resolve));
      polls[0]?.();
      await done;
    }
    end();
    expect(polls).to.deep.equal([]);
    return events;
  }

  it('reloads a file only when its content changes', async () => {
    expect(await watch('one', 'two', 'two', 'one')).to.deep.equal(['takes two', 'takes one']);
  });

  it('reports an invalid or unreadable file once, and keeps the previous content', async () => {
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
  const directory = useTempDirectory('suite');

  it('reloads the file during a key rotation, unless it lacks the active key', async () => {
    const path = join(directory(), 'cluster.key');
    await writeFile(path, newKeyLine(), { mode: 0o600 });
    const events = new Inbox<string>('events');
    let poll = (): void => undefined;
    const watch = await watchKeyring(path, {
      onTaken: ({ keys }) => events.push(`${keys.length} keys`),
      onRefused: ({ message }) => events.push(message),
      every: (act) => {
        poll = act;
        return () => (poll = () => undefined);
      },
    });
    const [old] = watch.keyring.keys;
    const right = await readFile(path, 'utf8');
    await writeFile(path, newKeyLine());
    poll();
    expect(await events.next()).to.include(`does not contain the active key ${old.name}, which stays in use`);
    expect(watch.keyring.keys).to.deep.equal([old]);

    await writeFile(path, right);
    const [fresh] = (await beginRotation(path)).keys;
    poll();
    expect(await events.next()).to.equal('2 keys');
    await finishRotation(path);
    poll();
    expect(await events.next()).to.equal('1 keys');
    expect(watch.keyring.keys.map(({ name }) => name)).to.deep.equal([fresh.name]);
    watch.end();
  });
});
