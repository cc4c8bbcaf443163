import { expect } from 'chai';
import { execFileSync } from 'node:child_process';
import {
  chmodSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { entry } from '../../../../src/core/types/ids.js';
import { AppExchange } from '../../../../src/app/runtime/runner/app-exchange.js';
import { isOnPath } from '../../../support/process.js';

/** Runs a line of a shell as a user who may do nothing, with the strictest umask. */
function asNobody(line: string, file: string): string {
  const words = [
    '--reuid=65534',
    '--regid=65534',
    '--clear-groups',
    'sh',
    '-c',
    `umask 077; ${line}`,
    'sh',
    file,
  ];
  return execFileSync('setpriv', words, { encoding: 'utf8' });
}

describe('server, files of an application that runs as another user', () => {
  const asRoot = process.getuid?.() === 0 && isOnPath('setpriv') ? it : it.skip;
  let folder = '';
  let umask = 0;

  beforeEach(() => {
    umask = process.umask(0o077);
    folder = mkdtempSync(join(tmpdir(), 'paxosd-'));
  });
  afterEach(() => {
    process.umask(umask);
    rmSync(folder, { recursive: true, force: true });
  });

  for (const [where, mode] of [
    ['a data directory that this user doesn’t get to', 0o700],
    ['a data directory that everybody gets to', 0o711],
  ] as const) {
    asRoot(`are written and read by it beside ${where} (as root)`, async () => {
      chmodSync(folder, mode);
      mkdirSync(join(folder, 'snapshots'));
      const [state, other] = ['state', 'other'].map((name) => join(folder, 'snapshots', name));
      const exchange = await AppExchange.for(folder, 'nobody');
      const failed: string[] = [];
      const states = exchange!.withCopies({
        choose: () => Promise.resolve({ entry: entry(1), file: state!, bytes: 5, answers: [] }),
        failed: ({ file }) => failed.push(file),
        damaged: () => undefined,
      });
      writeFileSync(state!, 'saved');
      const lent = await states.choose();
      expect(asNobody('cat "$1"', lent!.file)).to.equal('saved');
      states.failed(lent!);
      expect(failed).to.deep.equal([state]);

      const save = (line: string) => (file: string) => Promise.resolve(void asNobody(line, file));
      await exchange!.receive(state!, save('printf written >"$1"'));
      await exchange!.receive(other!, save('printf moved >"$1.new" && mv "$1.new" "$1"'));
      expect([state, other].map((file) => readFileSync(file!, 'utf8'))).to.deep.equal(['written', 'moved']);
      expect(statSync(other!).uid).to.equal(0);
      const refused = exchange!.receive(other!, () => Promise.reject(new Error('disk full')));
      expect(await refused.catch(String)).to.equal('Error: disk full');
      await exchange!.close();
      expect(readdirSync(folder)).to.deep.equal(['snapshots']);
    });
  }

  it('need no other place where it is the node’s own user', async () => {
    expect(await AppExchange.for(folder, undefined)).to.equal(undefined);
    expect(await AppExchange.for(folder, String(process.getuid?.()))).to.equal(undefined);
  });
});
