import { mkdir, writeFile } from 'node:fs/promises';
import { expect } from 'chai';
import { nodeOptions, withConfigLine } from '../../../src/cli/config/config-flag.js';
import { createProgram } from '../../../src/cli/program.js';
import { OptionError } from '../../../src/index.js';
import { writeBackupNote } from '../../../src/server/backup/note.js';
import { run, useSandbox } from '../support.js';
import { consumeSettings } from '../../../src/cli/config/environment.js';

describe('--config', () => {
  const { path } = useSandbox();

  /** Parses a command line without running the command. `action` replaces it. */
  async function flagsOf(args: string[], action = (): void => undefined): Promise<object> {
    const program = createProgram();
    const command = program.commands.find((one) => one.name() === args[0])!.action(action);
    await program.parseAsync(args, { from: 'user' }).catch((error: unknown) => {
      throw withConfigLine(program, error);
    });
    return Object.fromEntries(Object.entries(command.opts()).filter(([name]) => name !== 'config'));
  }

  async function read(text: string | Buffer, args = ['start'], action?: () => void): Promise<object> {
    await writeFile(path('c.yaml'), text);
    return flagsOf([...args, '--config', path('c.yaml')], action);
  }

  function errorOf(reading: Promise<object>): Promise<string> {
    return reading.then(JSON.stringify, (error: unknown) => {
      expect(error).to.be.instanceOf(OptionError);
      return (error as Error).message.replaceAll(path('c.yaml'), 'c.yaml');
    });
  }

  it('yields the same values as the flags', async () => {
    const text = `---
# comment
data_dir: /var/lib/x   # comment
join:
  - 10.0.0.1:7001
  - "[fd00::2]:7001"
app-version: 1.10
heartbeat-ms: 100
insecure: yes
http-requests: false
http-name: one.example
run: [python3, my notes.py]
front: [8090=8000, 8091=8001]
`;
    const line =
      'start --data-dir /var/lib/x --join 10.0.0.1:7001,[fd00::2]:7001 --app-version 1.10 --heartbeat-ms 100 ' +
      '--insecure --http-name one.example --front 8090=8000 --front 8091=8001';
    const expected = await flagsOf([...line.split(' '), '--run', "python3 'my notes.py'"]);
    expect(await read(text)).to.eql(expected);
    expect(await read(`\uFEFF${text.replaceAll('\n', '\r\n')}`)).to.eql(expected);
  });

  describe('and environment variables', () => {
    afterEach(() => consumeSettings(nodeOptions(createProgram())));

    it('yield the same values as the flags', async () => {
      const line = 'start --data-dir a --listen [::]:7001 --insecure --front 8090=8000 --front 8091=8001';
      const expected = await flagsOf(line.split(' '));
      Object.assign(process.env, {
        PAXOSD_DATA_DIR: 'a',
        PAXOSD_LISTEN: '[::]:7001',
        PAXOSD_INSECURE: 'true',
        PAXOSD_FRONT: '["8090=8000", "8091=8001"]',
        PAXOSD_APP: '',
      });
      expect(await flagsOf(['start'])).to.eql(expected);
      expect(await flagsOf(['exec', 'ls'])).to.include({ dataDir: 'a' });
      expect(await flagsOf(['start', '--supervised', '--data-dir', 'b'])).to.not.have.property('listen');
    });

    it('are overridden by the file and the command line', async () => {
      Object.assign(process.env, {
        PAXOSD_DATA_DIR: 'env',
        PAXOSD_KEY: 'env',
        PAXOSD_APP: 'env',
        PAXOSD_APP_VERSION: 'env',
        PAXOSD_CONFIG: path('c.yaml'),
      });
      await writeFile(path('c.yaml'), 'app: file');
      expect(await flagsOf(['start', '--key', 'line'])).to.include({
        key: 'line',
        app: 'file',
        appVersion: 'env',
      });
    });

    it('do not affect a command line that was complete in 0.5.0', async () => {
      Object.assign(process.env, { PAXOSD_ADDRESS: 'no port', PAXOSD_KEY: 'missing' });
      expect(await flagsOf(['remove', '1'])).to.not.have.property('ask');
      Object.assign(process.env, { PAXOSD_DATA_DIR: 'env', PAXOSD_CONFIG: 'missing' });
      for (const name of ['start', 'init']) {
        expect(await flagsOf([name, '--data-dir', 'a'])).to.not.have.property('key');
        expect(await read('data-dir: a', [name])).to.not.have.property('key');
      }
      expect(await flagsOf(['remove', '1', '--as', 'a'])).to.not.have.property('ask');
    });

    it('are named in errors', async () => {
      process.env['PAXOSD_DATA_DIR'] = 'a';
      process.env['PAXOSD_INSECURE'] = 'maybe';
      expect(await errorOf(flagsOf(['start']))).to.equal('PAXOSD_INSECURE: insecure: expected true or false');
      process.env['PAXOSD_KEEP'] = '[a, b]';
      expect(await errorOf(flagsOf(['start']))).to.include('PAXOSD_KEEP: invalid list');
    });

    it('are hidden from the program, and reported if they are misspelt', () => {
      const others = { HOME: '/', PAXOSD_BAKUP_TO: 'b', PAXOSD_SERVICE_HOST: 'c', PAXOSD_CLIENT: 'd' };
      const env = { ...others, PAXOSD_KEY: 'a' };
      expect(consumeSettings(nodeOptions(createProgram()), env)).to.eql(['PAXOSD_BAKUP_TO']);
      expect(env).to.eql(others);
    });
  });

  it('is overridden by the command line, which replaces a whole list', async () => {
    const flags = await read('data-dir: a\nhttp-name: [x, y]\napp: z', [
      'start',
      '--http-name',
      'w',
      '--data-dir',
      'b',
    ]);
    expect(flags)
      .to.include({ dataDir: 'b', app: 'z' })
      .and.deep.include({ httpName: ['w'] });
  });

  it('gives init and start their own settings of a shared file', async () => {
    const text = 'data-dir: a\npeers: 10.0.0.2:7001\napp: kvapp';
    expect(await read(text, ['init'])).to.have.keys('dataDir', 'peers');
    expect(await read(text, ['start']))
      .to.include.keys('dataDir', 'app')
      .and.not.include.keys('peers');
    expect(await read('nodes: 3\nbase-port: 7001\ndata-dir: a', ['cluster'])).to.include({ nodes: 3 });
  });

  it('takes a value or a switch for a flag whose argument is optional', async () => {
    const start = ['start', '--data-dir', 'a'];
    expect(await read('tiebreaker: s3://bucket/x', start)).to.include({ tiebreaker: 's3://bucket/x' });
    expect(await read('tiebreaker: yes', start)).to.include({ tiebreaker: true });
    expect(await read('tiebreaker: false', start)).to.not.have.property('tiebreaker');
    expect(await errorOf(read('tiebreaker: [true, b]', start))).to.include('takes one value, not a list');
  });

  const ERRORS: readonly (readonly [second_line: string | Buffer, message: string])[] = [
    ['lisen: 10.0.0.1:7001', 'c.yaml:2: unknown setting "lisen"; did you mean listen?'],
    ['supervised: true', 'c.yaml:2: unknown setting "supervised"; "paxosd config template" lists all'],
    ['bootstrap: true', 'c.yaml:2: bootstrap cannot be set in a file'],
    ['app-adopt: true', 'c.yaml:2: app-adopt cannot be set in a file'],
    ['heartbeat-ms: 1s', 'c.yaml:2: heartbeat-ms: "1s" is invalid. Expected an integer from 1 to'],
    ['plain: some', 'c.yaml:2: plain: "some" is invalid. Allowed choices are local, all'],
    ['front:\n  - 8090=8000\n  - 8091', 'c.yaml:4: front: "8091" is not HOST:PORT=PORT'],
    ['key:\n  - a\n  - b', 'c.yaml:4: key takes one value, not a list'],
    ['key:', 'c.yaml:2: key has no value'],
    ['key: ~', 'c.yaml:2: key has no value'],
    ['insecure: maybe', 'c.yaml:2: insecure: expected true or false'],
    ['data_dir: b', 'c.yaml:2: data-dir is already set at c.yaml:1'],
    ['call:\n  mail: sendmail', 'c.yaml:2: call: expected a value or a list of values'],
    ['http: [::]:8001', 'c.yaml:2: invalid YAML'],
    [`http-name: [&a x${', *a'.repeat(10_000)}]`, 'c.yaml:2: the file has too many aliases'],
    ['app=kvapp', 'c.yaml:2: invalid YAML'],
    ['http-name:\n\t- a', 'c.yaml:3: invalid YAML: Tabs are not allowed'],
    ['---\napp: x', 'c.yaml:2: invalid YAML: a second document'],
    ['app: “python3 app.py”', 'c.yaml:2: app: the value is in typographic quotes'],
    ['app: python3\u00A0app.py', 'c.yaml:2: the line contains the invisible character U+00A0'],
    ['app:\u00A0kvapp', 'c.yaml:2: the line contains the invisible character'],
    ['```', 'c.yaml:2: the line is a Markdown code fence'],
    [Buffer.from('app: café', 'latin1'), 'c.yaml is not UTF-8 text'],
  ];
  for (const [line, message] of ERRORS) {
    it(`reports ${message}`, async () => {
      const text = Buffer.concat([Buffer.from('data-dir: a\n'), Buffer.from(line)]);
      expect(await errorOf(read(text))).to.include(message);
    });
  }

  it('names the line of a conflict, and of a value that the command rejects later', async () => {
    const conflict = read('data-dir: a\npeers: 10.0.0.2:7001', ['init', '--bootstrap']);
    expect(await errorOf(conflict)).to.equal('c.yaml:2: peers cannot be combined with bootstrap');
    const late = read('data-dir: a\ntls-name: x', ['start'], () => {
      throw new OptionError('--tls-name: TLS requires a cluster key');
    });
    expect(await errorOf(late)).to.equal('c.yaml:2: tls-name: TLS requires a cluster key');
  });

  it('rejects a file that is missing, endless or not a list of settings', async () => {
    const named = (file: string): Promise<string> => errorOf(flagsOf(['start', '--config', file]));
    expect(await named(path('c.yaml'))).to.equal('--config: cannot read c.yaml: no such file');
    expect(await named('/dev/zero')).to.include('too large');
    expect(await errorOf(read('data-dir = a'))).to.equal('c.yaml:1: expected one "name: value" per line');
    expect(await errorOf(read(Buffer.from('\uFEFFapp: x', 'utf16le')))).to.include('save it as UTF-8');
  });

  const PROGRAM = 'keep: data/\nfront: 8090=8000\nrun: ';
  const REJECTED: readonly (readonly [settings: string, message: string])[] = [
    [`witness: true\n${PROGRAM}x`, 'c.yaml:2: witness cannot be combined with run'],
    ['tiebreaker: true\nbackup-to: /mnt/backup', 'c.yaml:2: tiebreaker: a directory cannot be used'],
    ['backup-every: 1s', 'c.yaml:2: backup-every: requires --backup-to'],
    ['backup-sync: true', 'c.yaml:2: backup-sync: there is no backup'],
    ['restore-if-empty: true\nbackup-to: /mnt/backup\njoin: 127.0.0.1:1', 'cannot be combined with --join'],
    [
      'backup-to: s3://acme/notes?endpoint=http://127.0.0.1:1',
      'c.yaml:2: backup-to: access to the bucket would suffice',
    ],
    ['backup-to: /mnt/backup\nbackup-off: true', 'cannot be combined'],
    [
      'keep: data/\nrun: x\nfront: 0.0.0.0:8090=8000',
      'c.yaml:4: front: the program would see all clients of 0.0.0.0:8090 as localhost',
    ],
    [
      'keep: data/\nrun: x\nfront: [0.0.0.0:80=8000, 0.0.0.0:22=2222]\nfront-mode: 8000=http',
      'clients of 0.0.0.0:22 as localhost',
    ],
    ['heartbeat-ms: 500', 'must be more than --heartbeat-ms'],
    ['http-requests: true', 'c.yaml:2: http-requests: requires --http'],
    ['http-name: a:1\nhttp: 127.0.0.1:1', 'is not a valid host name'],
    ['tls-name: a', 'TLS requires a cluster key'],
    ['tls-cert: a\nkey: b', 'a certificate needs its private key'],
    ['app-user: a', 'requires --key'],
    ['app: kvapp > log', 'the command is not run by a shell'],
    ['call: [a=x, a=y]', 'a is defined twice'],
    ['call: a=x | y', 'the command is not run by a shell'],
    ['call-once: a=http://127.0.0.1:1/ --nonsense', '--call-once a: '],
    [`${PROGRAM}x "y`, 'c.yaml:4: run: unterminated quote'],
    [`${PROGRAM}x\npre-start: a && b`, 'c.yaml:5: pre-start: the command is not run by a shell'],
    [`${PROGRAM}x\nhealth-command: a | b`, 'c.yaml:5: health-command: the command is not run by a shell'],
  ];

  async function check(text: string): Promise<object> {
    await writeFile(path('c.yaml'), text);
    const program = createProgram();
    return program.parseAsync(['config', 'check', path('c.yaml')], { from: 'user' }).then(
      () => ({}),
      (error: unknown) => {
        throw withConfigLine(program, error);
      },
    );
  }

  for (const [settings, message] of REJECTED) {
    it(`has a check that rejects ${JSON.stringify(settings)}`, async () => {
      expect(await errorOf(check(`data-dir: a\n${settings}`))).to.include(message);
    });
  }

  it('has a check that accepts the settings with which the user confirms a risk', async () => {
    const store = 'backup-to: s3://acme/notes?endpoint=http://127.0.0.1:1';
    for (const settings of [
      `${store}\nbackup-unencrypted: true\nbackup-async: true`,
      `${store}\nbackup-key: a\nbackup-sync: true`,
      'keep: data/\nrun: x\nfront: 0.0.0.0:8090=8000\nfront-mode: tcp',
    ]) {
      await writeFile(path('c.yaml'), settings);
      expect((await run('config', 'check', path('c.yaml'))).stdout, settings).to.include('is valid');
    }
  });

  it('has a check that rejects the removal of a backup which the node has had', async () => {
    await mkdir(path('node'));
    await writeBackupNote(path('node'), { url: '/mnt/backup' });
    expect(await errorOf(check(`data-dir: ${path('node')}`))).to.include('was backed up to /mnt/backup');
    await writeFile(path('c.yaml'), `data-dir: ${path('node')}\nbackup-off: true`);
    expect((await run('config', 'check', path('c.yaml'))).stdout).to.include('is valid');
  });

  it('has a check that needs no data directory, and reports the same error as start', async () => {
    await writeFile(path('c.yaml'), 'app: kvapp');
    expect(await run('config', 'check', path('c.yaml'))).to.include({
      stdout: `${path('c.yaml')} is valid\nTo check it against an existing node too, add --data-dir.\n`,
    });
    const error = await errorOf(check(`data-dir: ${path('a')}\nbackup-sync: true`));
    const { code, stderr } = await run('start', '--config', path('c.yaml'));
    expect([code, stderr.replace(path('c.yaml'), 'c.yaml')]).to.eql([2, `paxosd: ${error}\n`]);
  });

  it('has a template with every flag of start, and a check that accepts it and the example', async () => {
    const { stdout } = await run('config', 'template');
    const names = [...stdout.matchAll(/^# ([a-z-]+): /gm)].map(([, name]) => name);
    expect(names).to.eql(nodeOptions(createProgram()).map((option) => option.name()));
    expect(names).to.include.members(['data-dir', 'join', 'run', 'peers', 'insecure']);
    expect(await read(stdout.replace('# data-dir: <dir>', 'data-dir: a'))).to.include({ dataDir: 'a' });
    expect(await run('config', 'check', 'docs/deploy/notes.yaml')).to.include({ code: 0 });
    await writeFile(path('c.yaml'), 'data-dir: a\nrun: x');
    expect(await run('config', 'check', path('c.yaml'))).to.include({ code: 2 });
  });
});
