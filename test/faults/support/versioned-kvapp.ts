/**
 * The key-value application in versions that can be told apart: `node versioned-kvapp.js RULE`. Each answer to a logged value holds a
 * digest of all values so far, and of the rule by which each was decided. The application prints when it saves, and when it loads. While
 * there is a file `hold-saves` or `hold-loads` in its folder, it waits there.
 */
import { createHash } from 'node:crypto';
import { existsSync } from 'node:fs';
import { setTimeout as pause } from 'node:timers/promises';
import { decodeKvAnswer, encodeKvRequest, KvStore, runApp } from '../../../clients/typescript/index.js';

/** How often one that waits for a file to go looks for it. */
const POLL_MS = 5;

/** Of a digest so many digits are enough. */
const DIGITS = 16;

/** Under this key the digest is saved; clients use others. */
const SEEN = 'seen';

/** The digest after one more value. */
export function seenNext(seen: string, rule: string, value: string): string {
  return createHash('sha256').update(`${seen}\n${rule}\n${value}`).digest('hex').slice(0, DIGITS);
}

async function pass(step: 'saves' | 'loads'): Promise<void> {
  process.stdout.write(`${step}\n`);
  while (existsSync(`hold-${step}`)) await pause(POLL_MS);
}

async function run(rule: string): Promise<void> {
  const store = new KvStore();
  let seen = '';
  const handle = (value: string): string => {
    seen = seenNext(seen, rule, value);
    return `${store.apply(value).slice(0, -1)},"seen":"${seen}"}`;
  };
  const save = async (path: string): Promise<void> => {
    store.apply(encodeKvRequest({ op: 'put', key: SEEN, value: seen }));
    await pass('saves');
    store.save(path);
  };
  const load = async (path: string): Promise<void> => {
    await pass('loads');
    await store.load(path);
    const answer = decodeKvAnswer(store.look(encodeKvRequest({ op: 'get', key: SEEN })));
    if (answer?.ok !== true) throw new Error(`${path} has no digest`);
    seen = answer.value;
  };
  await runApp(handle, { read: (value) => store.look(value), state: { save, load } });
}

if (process.argv[1]?.endsWith('versioned-kvapp.js') === true) await run(process.argv[2] ?? '');
