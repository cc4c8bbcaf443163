import { mkdir, readdir, writeFile } from 'node:fs/promises';
import { expect } from 'chai';
import { createProgram } from '../../../src/cli/program.js';
import { OptionError } from '../../../src/index.js';
import { paxosd, runToEnd } from '../../support/process.js';
import { useSandbox } from '../support.js';

/** Parses a command line without running the command, and returns the error message, if any. */
function refusal(...words: string[]): Promise<string | undefined> {
  const program = createProgram();
  for (const command of program.commands.flatMap((one) => [one, ...one.commands])) {
    command.action(() => undefined);
  }
  return program.parseAsync(words, { from: 'user' }).then(
    () => undefined,
    (error: unknown) => {
      expect(error).to.be.instanceOf(OptionError);
      return (error as Error).message;
    },
  );
}

describe('a path that was not meant literally', () => {
  const { path } = useSandbox();
  const backupTo = (value: string): Promise<string | undefined> =>
    refusal('start', '--data-dir', 'a', '--backup-to', value);

  it('is refused with its cause, without quoting it', async () => {
    const causes = {
      'starts with "~"': ['~/backup', '~alice/backup'],
      'contains a variable': [
        '$HOME/b',
        '/home/${USER}/b',
        '/b/$(hostname)',
        '%h/b',
        '/b/node-%i',
        '%APPDATA%/b',
        '{{ dir }}',
      ],
      'is a placeholder': ['<url>'],
      'is a switch': ['false', 'None'],
      'is another flag': ['--backup-sync'],
      'includes its quotes': ['"/mnt/b"', "'s3://acme/notes'", '"/mnt/my', '“/mnt/b”'],
      'includes a comment': [
        '/mnt/b # NAS',
        '"/mnt/b" # NAS',
        '/mnt/b\t#NAS',
        '# /mnt/b',
        '/mnt/b ; NAS',
        './b # NAS',
        'file:///mnt/b # NAS',
        's3://acme/notes # off-site',
      ],
      'is a Windows path': ['C:\\b', '\\\\nas\\b'],
      'is a URL or a remote': [
        'b2:acme:notes',
        ':s3:acme',
        'me:hunter2@nas:/b',
        '10.0.0.15:9000/b',
        '[fd00::1]:/b',
      ],
      'is a malformed URL': [
        's3//acme/notes',
        's3;//acme',
        '=s3://acme',
        ' s3://acme',
        'acme/notes?region=auto',
        's3.amazonaws.com/acme',
      ],
      'white space': ['/mnt/b\r', './b\r', ' /mnt/b'],
      'contains a wildcard': ['/mnt/*/b'],
      'is a list': ['/mnt/a, /mnt/b', '/mnt/a\n/mnt/b'],
      'is empty': [''],
    };
    for (const [cause, values] of Object.entries(causes)) {
      for (const value of values) {
        expect(await backupTo(value), value)
          .to.include(cause)
          .and.not.include('hunter2');
      }
    }
  });

  it('is distinguished from unusual names and from the URLs of a store', async () => {
    const names = [
      './~/b',
      '././b #1',
      '/./srv/$b',
      'b~',
      '/mnt/a:b',
      'b-2027-01-12T09:30:00+01:00',
      'my%20b',
      '/mnt/c$/b',
      'a,b',
      '/mnt/c#',
      "/mnt/james'",
      'notes',
    ];
    for (const value of [...names, 's3://acme/notes?endpoint=http://127.0.0.1:9', 'file:///mnt/b']) {
      expect(await backupTo(value), value).to.equal(undefined);
    }
    expect(await refusal('restore', 's3://acme/notes')).to.equal(undefined);
    expect(await refusal('backup', '--list', 's3://acme/notes')).to.equal(undefined);
  });

  it('is refused in the flags and arguments of every command', async () => {
    const flags = ['--data-dir', '--keep', '--key', '--tls-cert', '--tls-key', '--backup-key'];
    const lines = [
      ...flags.map((flag) => `start --data-dir a ${flag} X`),
      'start --data-dir a --keep b --keep X',
      'init --data-dir X',
      'cluster --nodes 1 --base-port 7001 --data-dir X',
      'restore X',
      'restore b --directory X',
      'restore b --database X',
      'recover a X --listen 127.0.0.1:7001 --data-dir b',
      'backup X',
      'copy X b',
      'copy a X',
      'record --out X',
      'key new X',
      'members --as X',
    ];
    for (const line of lines) {
      expect(await refusal(...line.replace('X', '~/x').split(' ')), line).to.include('starts with "~"');
    }
    expect(await refusal('start', '--data-dir', 's3://acme/notes')).to.include('is a URL');
  });

  it('gets the same error from start and config check, also if it exists', async () => {
    const cwd = path('home');
    await mkdir(cwd);
    await writeFile(`${cwd}/c.yaml`, 'data-dir: data\nbackup-to: ~/backup\n');
    const check = (): ReturnType<typeof runToEnd> => runToEnd(paxosd('config', 'check', 'c.yaml'), { cwd });
    const [started, checked] = await Promise.all([
      runToEnd(paxosd('start', '--config', 'c.yaml'), { cwd }),
      check(),
    ]);
    expect(checked).to.deep.equal(started).and.include({ code: 2 });
    expect(checked.stderr).to.include('c.yaml:2: backup-to: the value starts with "~"');
    expect(await readdir(cwd)).to.deep.equal(['c.yaml']);
    await mkdir(`${cwd}/~/backup`, { recursive: true });
    const existing = await check();
    expect(existing.code).to.equal(2);
    expect(existing.stderr).to.include('exists, so first move its data');
  });

  it('is named by config check together with every other refused setting', async () => {
    await writeFile(path('c.yaml'), 'data-dir: data\nbackup-to: ~/backup\ntls-key: $KEY\n');
    await writeFile(path('open.yaml'), 'data-dir: ~/data\nhttp: 0.0.0.0:8001\n');
    const check = async (name: string): Promise<string> =>
      (await runToEnd(paxosd('config', 'check', name), { cwd: path() })).stderr;
    expect(await check('c.yaml'))
      .to.include('c.yaml:2: backup-to: ')
      .and.include('c.yaml:3: tls-key: ');
    expect(await check('open.yaml'))
      .to.include('open.yaml:1: data-dir: ')
      .and.include('0.0.0.0:8001 is reachable');
  });
});
