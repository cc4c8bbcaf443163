import { expect } from 'chai';
import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { itSlow } from '../../support/depth.js';
import { paxosd, PROJECT, runToEnd } from '../../support/process.js';
import { useTempDirectory } from '../../support/temp-directory.js';

/** These files use every kind of connection. `npm run test:keyed` runs all tests except `LEFT_OUT`. */
const SOME = ['handover', 'snapshot-objects'];
const IS_ALL = process.env['KEYED'] === 'every';
const FILES = IS_ALL
  ? ['cli/*', 'system/faults/*', 'system/integration/*']
  : SOME.map((name) => `system/integration/${name}`);

/** Title prefixes of the tests that cannot run with a shared key, grouped by reason. */
const LEFT_OUT: Readonly<Record<string, readonly string[]>> = {
  'they simulate plaintext members; test/keys and test/net simulate members with a key': [
    'integration: deviations from the original specification',
    'integration: a peer that implements only the original specification',
    "integration: Done row 63: a peer's Done over UDP",
    'integration: invalid input rows 73, 76 and 77',
  ],
  'they start without a key and create their own': [
    'integration: with a key',
    'integration: adding a cluster key',
    'integration: an application that runs as another user',
    'paxosd recover prints a start command with --key',
    'paxosd --as',
    'paxosd without --as',
  ],
  'an idle client is unauthenticated and has other timeouts; see test/net/clients/guarded-port.test.ts': [
    'integration: invalid input row 75',
  ],
  'a client without a token may send only a few bytes; see test/net/clients/guarded-port.test.ts': [
    'faults: bytes',
  ],
  'the relay cannot recognize heartbeats in sealed datagrams': [
    'faults: packet loss, duplication and delay row 16',
  ],
  'they inspect the command line, or simulate nodes without a key': [
    'flags of a node',
    '--config ',
    'a node with settings in its environment',
    'paxosd members --wait ',
    "paxosd status prints the leader's view once per cluster",
    'paxosd done reports a refusal',
  ],
};

const PARALLEL = ['--parallel', '--jobs', '3'];

const DEEP_TIMEOUT_MS = 3_600_000;
const TIMEOUT_MS = IS_ALL ? DEEP_TIMEOUT_MS : 400_000;

/** The mocha arguments that exclude `LEFT_OUT`. */
function exclusionFlags(): string[] {
  const titles = Object.values(LEFT_OUT).flat();
  const pattern = titles.map((title) => title.replaceAll(/[.*+?^${}()|[\]\\]/g, '\\$&')).join('|');
  return ['--grep', `^(${pattern})`, '--invert'];
}

describe('integration: with a key', function () {
  this.timeout(TIMEOUT_MS);
  const directory = useTempDirectory();
  let running: ChildProcess | undefined;

  afterEach(() => {
    running?.kill();
  });

  (IS_ALL ? it : itSlow)(`these test files also pass, and log no secret: ${FILES.join(', ')}`, async () => {
    const reporter = IS_ALL ? 'spec' : 'dot';
    const [PAXOSD_KEY_FILE, PAXOSD_CLIENT] = ['cluster.key', 'tests.client'].map((name) =>
      join(directory(), name),
    ) as [string, string];
    expect((await runToEnd(paxosd('key', 'new', PAXOSD_KEY_FILE))).code).to.equal(0);
    const words = ['key', 'client', 'tests', '--role', 'operate', '--key', PAXOSD_KEY_FILE];
    await writeFile(PAXOSD_CLIENT, (await runToEnd(paxosd(...words))).stdout, { mode: 0o600 });
    const files = FILES.map((name) => `dist/test/${name}.test.js`);
    const mocha = [process.execPath, `${PROJECT}node_modules/mocha/bin/mocha.js`];
    const command = [...mocha, '--reporter', reporter];
    const [program = '', ...rest] = [...command, ...(IS_ALL ? PARALLEL : []), ...exclusionFlags(), ...files];
    running = spawn(program, rest, {
      cwd: PROJECT,
      env: { ...process.env, PAXOSD_KEY_FILE, PAXOSD_CLIENT },
      stdio: ['ignore', 'pipe', 'pipe'],
    });
    let output = '';
    for (const stream of [running.stdout, running.stderr]) {
      stream?.on('data', (chunk: Buffer) => {
        output += String(chunk);
        // Show progress, because the full run is long.
        if (IS_ALL) process.stdout.write(chunk);
      });
    }
    const [code] = (await once(running, 'close')) as [number | null];
    expect(code, IS_ALL ? 'see above' : output).to.equal(0);
    expect(output).to.not.match(/px[kt]1\.[\w.-]{20}/);
  });
});
