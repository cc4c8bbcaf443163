/** The everyday commands, against the start of their runtime. */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { PAXOSD } from '../paths.js';
import { repeating, type Comparison, type Contender } from './comparison.js';
import { TYPESCRIPT, type Command } from './languages.js';
import type { Stage } from './stage.js';
import { SMALL } from './values.js';

function running(commandFor: (value: string) => Command): Contender {
  return repeating(async (value) => {
    const [program, ...words] = commandFor(value);
    await promisify(execFile)(program, words);
    return 1;
  });
}

function startOf(runtime: Command = ['true']): Comparison['references'] {
  return { 'an empty program': running(() => runtime) };
}

export async function* commands(stage: Stage): AsyncGenerator<Comparison, void> {
  const { tcp, http } = stage.plain;
  for (const [language, { kvclient, runtime }] of Object.entries(await stage.languages())) {
    const own = running((value) => [...kvclient, tcp.leader, 'put', 'command', value]);
    yield { interface: language, load: '`kvclient put`', sizes: SMALL, own, references: startOf(runtime) };
  }
  const addresses = { status: http.leader, members: tcp.leader };
  for (const [name, address] of Object.entries(addresses)) {
    const own = running(() => [process.execPath, PAXOSD, name, address]);
    yield { interface: 'paxosd', load: `\`paxosd ${name}\``, own, references: startOf(TYPESCRIPT.runtime) };
  }
}
