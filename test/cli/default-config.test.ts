import { rejects } from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import { onlyConfigIn } from '../../src/cli/config/default-config.js';
import { makeKeyFile } from '../../src/keys/key-file.js';
import { useTempDirectory } from '../support/temp-directory.js';
import { run } from './support.js';

describe('the configuration file of status and key client', () => {
  const directory = useTempDirectory();
  const file = (name: string): string => join(directory(), name);

  it('is found only if the machine has exactly one', async () => {
    expect(await onlyConfigIn(file('missing'))).to.equal(undefined);
    for (const name of ['notes.yaml', 'notes.key', 'notes.yaml~', '.#notes.yaml']) {
      writeFileSync(file(name), '');
    }
    expect(await onlyConfigIn(directory())).to.equal(file('notes.yaml'));
    writeFileSync(file('wiki.yml'), '');
    await rejects(onlyConfigIn(directory()), /Add --config \S+notes.yaml or --config \S+wiki.yml$/);
    await rejects(onlyConfigIn(file('notes.key')), /cannot search/);
  });

  it('supplies the key of a token, and is named if it has no HTTP address', async () => {
    const { keys } = await makeKeyFile(file('notes.key'));
    writeFileSync(file('notes.yaml'), `key: ${file('notes.key')}\n`);
    const config = ['--config', file('notes.yaml')];
    const { stdout } = await run('key', 'client', 'watcher', '--role', 'read', ...config);
    expect(stdout).to.include(`token pxt1.read.watcher.0.${keys[0].name}.`);
    expect((await run('status', ...config)).stderr).to.include('notes.yaml has no "http" setting');
  });
});
