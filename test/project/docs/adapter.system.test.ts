import { expect } from 'chai';
import { spawnSync } from 'node:child_process';
import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { TEST_TIMEOUT_MS } from '../../support/cluster-hooks.js';
import { itWith } from '../../support/it-with.js';
import { PROJECT } from '../../support/project.js';
import { useTempDirectory } from '../../support/temp-directory.js';
import { codeBlocks, readText } from './markdown.js';

const GUIDE = 'docs/guides/applications.md';
const README = 'clients/typescript/README.md';

function listing(page: string, language: string, marker: string): string {
  const found = codeBlocks(readText(page), language).find((text) => text.includes(marker));
  return found ?? expect.fail(`${page} has no listing with ${marker}`);
}

const TEST_OF_BANK = `import { TestDriver } from 'paxosd/client';
import { app } from './bank.ts';
using driver = new TestDriver(app);
for (const value of ['ann 5', 'ann -7', 'ann', 'ann -5']) console.log(await driver.request(value));
`;

/** The mock watch first has no result, and then the result after 250 writes. */
const TEST_OF_FEED = `from itertools import islice
from types import SimpleNamespace
from paxosd_client import TestDriver
from feed import app
from consumer import follow

def watch(query):
    yield SimpleNamespace(value=driver.read(query))
    for i in range(250):
        driver.request(str(i))
    yield SimpleNamespace(value=driver.read(query))

with TestDriver(app) as driver:
    changes = islice(follow(SimpleNamespace(watch=watch), 0), 250)
    print([value for _, _, value in changes] == [str(i) for i in range(250)])
`;

describe('docs, the listings that use the SQLite adapter', function () {
  this.timeout(TEST_TIMEOUT_MS);
  const directory = useTempDirectory();

  /** Runs the last of the files, and returns its output. */
  function run(interpreter: string, files: Readonly<Record<string, string>>): string {
    const cwd = directory();
    mkdirSync(join(cwd, 'node_modules'));
    symlinkSync(PROJECT, join(cwd, 'node_modules', 'paxosd'));
    writeFileSync(join(cwd, 'package.json'), '{"type":"module"}');
    for (const [name, text] of Object.entries(files)) writeFileSync(join(cwd, name), text);
    const env = { ...process.env, PYTHONPATH: `${PROJECT}clients/python`, PYTHONDONTWRITEBYTECODE: '1' };
    const main = Object.keys(files).slice(-1);
    const { status, stdout, stderr } = spawnSync(interpreter, main, { cwd, env, encoding: 'utf8' });
    expect(status, stderr).to.equal(0);
    return stdout;
  }

  itWith('python3')('the bank in Python passes its unit test', () => {
    const bank = listing(GUIDE, 'python', 'handle=deposit');
    expect(run('python3', { 'bank.py': bank, 'check.py': listing(GUIDE, 'python', 'TestDriver') })).to.equal(
      '',
    );
  });

  it('the bank in TypeScript undoes an overdraft', () => {
    const output = run(process.execPath, {
      'bank.ts': listing(GUIDE, 'ts', 'SqliteApp'),
      'check.ts': TEST_OF_BANK,
    });
    expect(output).to.equal('ann has 5\nerror: insufficient funds\nerror: usage: NAME AMOUNT\nann has 0\n');
  });

  it("the application of the TypeScript SDK's page passes its unit test", () => {
    const files = {
      'seats.ts': listing(README, 'ts', 'SqliteApp'),
      'check.ts': listing(README, 'ts', 'TestDriver'),
    };
    expect(run(process.execPath, files)).to.equal('');
  });

  itWith('python3')('the change feed delivers every change once, across pages', () => {
    const files = {
      'feed.py': listing(GUIDE, 'python', 'insert into changes'),
      'consumer.py': listing(GUIDE, 'python', 'def follow('),
      'check.py': TEST_OF_FEED,
    };
    expect(run('python3', files)).to.equal('True\n');
  });
});
