import { expect } from 'chai';
import { execFileSync } from 'node:child_process';
import { chmodSync, mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { entry } from '../../../../src/core/types/ids.js';
import { AppExchange } from '../../../../src/app/runtime/runner/app-exchange.js';
import { useTempDirectory } from '../../../support/temp-directory.js';
import { itUnless, lacksPrograms, lacksRoot } from '../../../support/skipping.js';

/** Runs a shell command as an unprivileged user with the strictest umask. */
function asOtherUser(line: string, file: string): string {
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

describe('state files of an application that runs as another user', () => {
  const asRoot = itUnless(lacksRoot() ?? lacksPrograms('setpriv'));
  const directory = useTempDirectory();
  let umask = 0;

  beforeEach(() => {
    umask = process.umask(0o077);
  });
  afterEach(() => {
    process.umask(umask);
  });

  for (const [where, mode] of [
    ['a data directory that its user cannot enter', 0o700],
    ['a data directory that every user can enter', 0o711],
  ] as const) {
    asRoot(`can be written and read by the application with ${where} (as root)`, async () => {
      chmodSync(directory(), mode);
      mkdirSync(join(directory(), 'snapshots'));
      const [state, other] = ['state', 'other'].map((name) => join(directory(), 'snapshots', name));
      const exchange = await AppExchange.for(directory(), 'nobody');
      const failed: string[] = [];
      const states = exchange!.withCopies({
        choose: () => Promise.resolve({ entry: entry(1), file: state!, bytes: 5, answers: [] }),
        failed: ({ file }) => failed.push(file),
        damaged: () => undefined,
      });
      writeFileSync(state!, 'saved');
      const copy = await states.choose();
      expect(asOtherUser('cat "$1"', copy!.file)).to.equal('saved');
      states.failed(copy!);
      expect(failed).to.deep.equal([state]);

      const save = (line: string) => (file: string) => Promise.resolve(void asOtherUser(line, file));
      await exchange!.receive(state!, save('printf written >"$1"'));
      await exchange!.receive(other!, save('printf moved >"$1.new" && mv "$1.new" "$1"'));
      expect([state, other].map((file) => readFileSync(file!, 'utf8'))).to.deep.equal(['written', 'moved']);
      expect(statSync(other!).uid).to.equal(0);
      const refused = exchange!.receive(other!, () => Promise.reject(new Error('disk full')));
      expect(await refused.catch(String)).to.equal('Error: disk full');
      await exchange!.close();
      expect(readdirSync(directory())).to.deep.equal(['snapshots']);
    });
  }

  it("need no exchange directory if the application runs as the node's user", async () => {
    expect(await AppExchange.for(directory(), undefined)).to.equal(undefined);
    expect(await AppExchange.for(directory(), String(process.getuid?.()))).to.equal(undefined);
  });
});
