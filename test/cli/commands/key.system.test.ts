import { expect } from 'chai';
import { spawnSync } from 'node:child_process';
import { closeSync, openSync } from 'node:fs';
import { chmod, readFile, stat, writeFile } from 'node:fs/promises';
import { authorityCertificate } from '../../../src/keys/certificate.js';
import { readKeyring } from '../../../src/keys/key-file.js';
import { readToken } from '../../../src/keys/token.js';
import { paxosd } from '../../support/process.js';
import { run, useSandbox, type Outcome } from '../support.js';

describe('paxosd key', function () {
  this.timeout(60_000);
  const { path } = useSandbox();

  /** Runs `paxosd key`, asserts that it succeeds and returns its output. */
  async function key(...args: string[]): Promise<string> {
    const { code, stdout, stderr } = await run('key', ...args);
    expect(code, stderr).to.equal(0);
    return stdout;
  }

  function expectRefusal({ code, stdout, stderr }: Outcome, expected: number, ...parts: string[]): void {
    expect(code, stderr).to.equal(expected);
    expect(stdout).to.equal('');
    expect(stderr)
      .to.match(/^paxosd: /)
      .and.not.match(/px[kt]1\.\w/);
    for (const part of parts) expect(stderr).to.include(part);
  }

  it('creates and rotates a key, revokes a client, and prints only key names', async () => {
    const file = path('cluster.key');
    const [, old = ''] = /new key ([0-9a-f]{8})\n$/.exec(await key('new', file)) ?? [];
    expect(await key('show', file)).to.equal(`${old}  the only key\n`);
    expectRefusal(await run('key', 'new', file), 1, `${file} already exists`);
    const [fresh = '', older = ''] = (await key('rotate', file)).split('\n');
    expect(fresh).to.match(/^[0-9a-f]{8} {2}the new key$/);
    expect(older).to.match(new RegExp(`^${old}  the old key, .* key rotate .*cluster\\.key --finish$`));
    for (const text of [await key('revoke', file, 'billing'), await key('revoke', file, 'billing')]) {
      expect(text).to.match(/^billing is revoked in /);
    }
    expectRefusal(await run('key', 'revoke', file, 'two words'), 1, 'letters');
    expect(await key('rotate', file, '--finish')).to.equal(
      `${fresh.slice(0, 8)}  the only key\nbilling  revoked\n`,
    );
    expectRefusal(
      await run('key', 'client', 'billing', '--role', 'read', '--key', file),
      2,
      '"billing" is revoked',
    );
    await chmod(file, 0o644);
    expectRefusal(await run('key', 'show', file), 1, `chmod o= ${file}`);
  });

  it('prints a credentials file and restricts the output file to mode 0600', async () => {
    const [file, client] = [path('cluster.key'), path('billing.client')];
    await key('new', file);
    const [program = '', ...args] = paxosd(
      'key',
      'client',
      'billing',
      '--role',
      'write',
      '--ends',
      '2999-12-31',
      '--key',
      file,
    );
    const output = openSync(client, 'w', 0o644);
    const { status, stderr } = spawnSync(program, args, {
      stdio: ['ignore', output, 'pipe'],
      encoding: 'utf8',
    });
    closeSync(output);
    expect(status, stderr).to.equal(0);
    expect((await stat(client)).mode & 0o777).to.equal(0o600);
    const [, token = '', ca = ''] =
      /^token (\S+)\n(-----BEGIN [^]*)$/.exec(await readFile(client, 'utf8')) ?? [];
    const keyring = await readKeyring(file);
    const claims = { name: 'billing', role: 'write', ends_s: Date.UTC(2999, 11, 31) / 1000 };
    expect(readToken(keyring, token, Date.now())).to.deep.equal({
      ok: true,
      token: { ...claims, key_name: keyring.keys[0].name },
    });
    expect(ca.match(/BEGIN/g)).to.have.length(1);
  });

  it('prints a credentials file with a custom server name and certificate authority', async () => {
    const [file, other, ca] = [path('cluster.key'), path('other.key'), path('company.pem')];
    for (const name of [file, other]) await key('new', name);
    const certificate = authorityCertificate((await readKeyring(other)).keys[0]);
    await writeFile(ca, certificate);
    const args = ['client', 'billing', '--role', 'read', '--key', file];
    const known = (text: string): string => text.slice(text.indexOf('\n') + 1);
    expect(known(await key(...args, '--name', 'db.example', '--ca', ca))).to.equal(
      `name db.example\n${certificate}`,
    );
    expect(known(await key(...args, '--name', 'db.example'))).to.equal('name db.example\n');
    expectRefusal(await run('key', ...args, '--ca', ca), 2, '--name db.example');
    expectRefusal(await run('key', ...args, '--name', '10.0.0.1'), 2, 'Expected a host name');
  });

  it('rejects invalid arguments without printing a secret', async () => {
    const client = (...flags: string[]) => run('key', 'client', 'billing', ...flags);
    expectRefusal(await client('--role', 'admin', '--key', 'x'), 2, 'read, write, app, operate');
    expectRefusal(await client('--role', 'read'), 2, "'--key <file>' not specified");
    for (const day of ['2020-01-01', '2999-02-30', 'soon', 'pxt1.read.a.0.4f1c2a9e.abc']) {
      expectRefusal(await client('--role', 'read', '--key', 'x', '--ends', day), 2, 'Expected a future date');
    }
    expectRefusal(await run('key', 'show', 'pxk1.4f1c2a9e.abc'), 1, 'pass the file name');
    expectRefusal(await run('pxk1.4f1c2a9e.abc'), 2, "unknown command 'pxk1.…'");
    expectRefusal(await run('journal', 'pxk1.4f1c2a9e.abc'), 1);
  });
});
