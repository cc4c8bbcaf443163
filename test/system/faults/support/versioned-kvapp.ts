/**
 * A key-value application with distinguishable versions: `node versioned-kvapp.js RULE`. Each response to a logged
 * value contains a digest of all values so far and of the rule that executed each. It prints a line when it saves or
 * loads, and then blocks while `hold-saves` or `hold-loads` exists in its working directory.
 */
import { createHash } from 'node:crypto';
import { existsSync } from 'node:fs';
import { setTimeout as pause } from 'node:timers/promises';
import { decodeKvAnswer, encodeKvRequest, KvStore, runApp } from '../../../../clients/typescript/index.js';

const POLL_MS = 5;

/** The length to which digests are truncated. */
const DIGITS = 16;

/** The key under which the digest is saved. Clients do not use it. */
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
