import { rejects } from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import { Command } from 'commander';
import { defaultConfig, hasTarget } from '../../../src/cli/commands/default-cluster.js';
import { replicaAdvice } from '../../../src/cli/commands/exec.js';
import type { MembersResponse } from '../../../src/cli/commands/members-request.js';
import { configPathOf, onlyConfigIn } from '../../../src/cli/config/default-config.js';
import { makeKeyFile } from '../../../src/keys/key-file.js';
import { splitWords } from '../../../src/process/shell-words.js';
import { paxosd, runToEnd } from '../../support/process.js';
import { lacks, skipIf } from '../../support/skipping.js';
import { useTempDirectory } from '../../support/temp-directory.js';
import { run } from '../support.js';

describe('the configuration file of an administration command', () => {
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

  it('takes the place of the default port only if that cannot serve the command', async () => {
    writeFileSync(file('notes.yaml'), '');
    const after = (response: MembersResponse): Promise<string | undefined> =>
      defaultConfig(directory(), () => Promise.resolve(response));
    expect(await after({ ok: true, value: '', node: { address: '127.0.0.1', port: '7001' } })).to.equal(
      undefined,
    );
    expect(await after({ ok: false, error: 'no response within 2000 ms' })).to.equal(undefined);
    expect(await after({ ok: false, error: 'cannot connect', is_absent: true })).to.equal(file('notes.yaml'));
    expect(await after({ ok: false, error: 'not-allowed: no token', is_refused: true })).to.equal(
      file('notes.yaml'),
    );
  });

  it('is the default in each entry point of paxosd', async function () {
    // The namespaces hide the host's /etc/paxosd, and any node on its default port.
    const namespaces = ['--map-root-user', '--mount', '--net'];
    skipIf(this, lacks('namespaces', spawnSync('unshare', [...namespaces, 'true']).status === 0));
    mkdirSync(file('paxosd'));
    writeFileSync(file('paxosd/notes.yaml'), 'listen: 127.0.0.1:7005\n');
    const isolated = [
      'unshare',
      ...namespaces,
      'sh',
      '-c',
      'mount --bind "$0" /etc && exec "$@"',
      directory(),
    ];
    for (const words of [['members'], ['backup', file('monday')]]) {
      const { stderr } = await runToEnd([...isolated, ...paxosd(...words)]);
      expect(stderr, words[0]).to.include('using /etc/paxosd/notes.yaml').and.include('127.0.0.1:7005');
    }
  });

  it('is the default of drill --check, but not of backup --check, which needs no node', () => {
    const withCheck = (name: string): Command => new Command(name).setOptionValue('check', 'true');
    expect(hasTarget(withCheck('drill'))).to.equal(false);
    expect(hasTarget(withCheck('backup'))).to.equal(true);
  });

  it("can be named by its cluster, unless that is a file's name", () => {
    for (const name of ['notes', 'LICENSE', 'src']) writeFileSync(file(`${name}.yaml`), '');
    const paths = ['notes', 'wiki', 'LICENSE', 'src'].map((value) => configPathOf(value, directory()));
    expect(paths).to.eql([file('notes.yaml'), 'wiki', 'LICENSE', file('src.yaml')]);
  });

  it('is part of the ssh command that exec prints on a replica', () => {
    const advice = (primary: string): string =>
      replicaAdvice(
        { self: 'a:7001', primary },
        ['echo', '$HOME  x'],
        { config: '/etc/n.yaml', dataDir: '/d' },
        false,
      );
    const [ssh, destination, remote] = splitWords(advice('b:7001').split('\n')[1]!.trim());
    expect([ssh, destination]).to.eql(['ssh', 'root@b']);
    expect(splitWords(remote!)).to.eql([
      'paxosd',
      'exec',
      '--config',
      '/etc/n.yaml',
      '--',
      'echo',
      '$HOME  x',
    ]);
    expect(advice('a:7002')).not.to.include('ssh ');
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
