import { expect } from 'chai';
import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { itSlow } from '../faults/support/mode.js';
import { paxosd, PROJECT, runToEnd } from '../support/process.js';

/** Nodes and clients speak to each other there in every way. `npm run test:keyed` runs all but those that are left out. */
const SOME = ['handover', 'snapshot-objects'];
const IS_ALL = process.env['KEYED'] === 'every';
const FILES = IS_ALL ? ['cli/*', 'faults/*', 'integration/*'] : SOME.map((name) => `integration/${name}`);

/** What can't be tried with a key that all have, by the beginnings of titles: why, and what is tried in its place. */
const LEFT_OUT: Readonly<Record<string, readonly string[]>> = {
  'they play members that speak in plain text; test/keys and test/net play some that have a key': [
    'integration: where it departs from the letter of the base text',
    'integration: a peer that knows the base text only',
    "integration: Done row 63: a peer's Done over UDP",
    'integration: input that nobody should send rows 73, 76 and 77',
  ],
  'they bring a key of their own, and begin without one': [
    'integration: with a key',
    'integration: a cluster that gets a key',
    'paxosd --as',
    'paxosd without --as',
  ],
  'who is silent is a stranger there, and has times of his own; see test/net/guarded-port.test.ts': [
    'integration: input that nobody should send row 75',
  ],
  'whoever shows no token at first is let say little; see test/net/guarded-port.test.ts': ['faults: bytes'],
  'the wire loses what it takes for a heartbeat, and can read nothing that is sealed': [
    'faults: wires that lose, double and delay row 16',
  ],
  'they look at the command line, or play nodes without a key': [
    'flags of a node',
    'paxosd done reports a refusal',
  ],
};

const DEEP_TIMEOUT_MS = 3_600_000;
const TIMEOUT_MS = IS_ALL ? DEEP_TIMEOUT_MS : 400_000;

/** Has mocha run all tests but these. */
function withoutThose(): string[] {
  const titles = Object.values(LEFT_OUT).flat();
  const pattern = titles.map((title) => title.replaceAll(/[.*+?^${}()|[\]\\]/g, '\\$&')).join('|');
  return ['--grep', `^(${pattern})`, '--invert'];
}

describe('integration: with a key', function () {
  this.timeout(TIMEOUT_MS);
  let folder: string;
  let running: ChildProcess | undefined;

  beforeEach(async () => {
    folder = await mkdtemp(join(tmpdir(), 'paxosd-keyed-'));
  });
  afterEach(async () => {
    running?.kill();
    await rm(folder, { recursive: true, force: true });
  });

  (IS_ALL ? it : itSlow)(`all is as without one: ${FILES.join(', ')}`, async () => {
    const reporter = IS_ALL ? 'spec' : 'dot';
    const [PAXOSD_KEY_FILE, PAXOSD_CLIENT] = ['cluster.key', 'tests.client'].map((name) =>
      join(folder, name),
    ) as [string, string];
    expect((await runToEnd(paxosd('key', 'new', PAXOSD_KEY_FILE))).code).to.equal(0);
    const words = ['key', 'client', 'tests', '--role', 'operate', '--key', PAXOSD_KEY_FILE];
    await writeFile(PAXOSD_CLIENT, (await runToEnd(paxosd(...words))).stdout, { mode: 0o600 });
    const files = FILES.map((name) => `dist/test/${name}.test.js`);
    const mocha = [process.execPath, `${PROJECT}node_modules/mocha/bin/mocha.js`, '--no-config'];
    const command = [...mocha, '--enable-source-maps', '--timeout', '60000', '--reporter', reporter];
    const [program = '', ...rest] = [...command, ...withoutThose(), ...files];
    running = spawn(program, rest, {
      cwd: PROJECT,
      env: { ...process.env, PAXOSD_KEY_FILE, PAXOSD_CLIENT },
      stdio: ['ignore', 'pipe', 'pipe'],
    });
    let output = '';
    for (const stream of [running.stdout, running.stderr])
      stream?.on('data', (chunk: Buffer) => {
        output += String(chunk);
        // For those who wait an hour.
        if (IS_ALL) process.stdout.write(chunk);
      });
    const [code] = (await once(running, 'close')) as [number | null];
    expect(code, IS_ALL ? 'see above' : output).to.equal(0);
    expect(output).to.not.match(/px[kt]1\.[\w.-]{20}/);
  });
});
