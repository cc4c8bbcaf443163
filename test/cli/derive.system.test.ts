import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { copyFileSync, mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { open } from 'node:fs/promises';
import { createServer as createHttp2Server } from 'node:http2';
import { createServer, type AddressInfo } from 'node:net';
import { expect } from 'chai';
import { readSettings } from '../../src/cli/config/config-file.js';
import { caveatsOf } from '../../src/cli/derive/caveats.js';
import { findDataDirectory } from '../../src/cli/derive/data-directory.js';
import { comment, createFiles } from '../../src/cli/derive/files.js';
import { nextSteps } from '../../src/cli/derive/next-steps.js';
import { nodeConfig } from '../../src/cli/derive/node-config.js';
import { overrideFile } from '../../src/cli/derive/override.js';
import { servesHttp } from '../../src/cli/derive/ports.js';
import { redactCommand } from '../../src/cli/derive/redaction.js';
import { readProcess } from '../../src/cli/derive/running-process.js';
import { findService, problemIn, serviceOf } from '../../src/cli/derive/service.js';
import { SANDBOX_FILTERS, SANDBOX_SWITCHES } from '../../src/cli/derive/setting-names.js';
import { assignmentsIn } from '../../src/cli/derive/unit-file.js';
import { splitWords } from '../../src/process/shell-words.js';
import { readText } from '../project/docs/markdown.js';
import { useDiskSweeps } from '../journal/disk-sweep.js';
import { freePorts } from '../support/cluster-ports.js';
import { Program } from '../support/process.js';
import { MAIN, unitWith } from './services.js';
import { run, useSandbox } from './support.js';

const SERVER = `const fs = require('node:fs');
fs.openSync('data/rows', 'w');
fs.writeFileSync('data/server.pid', process.pid + '\\n');
fs.writeFileSync('data/other.pid', 'data');
if (process.env.TITLE) process.title = process.env.TITLE;
const server = require('node:http').createServer((request, response) => {
  console.log('request');
  response.end();
});
server.listen(0, '127.0.0.1', () => console.log(server.address().port));`;

describe('paxosd config derive', function () {
  this.timeout(60_000);
  const { path } = useSandbox();
  let server: Program;

  describe('with a pid', () => {
    async function startServer(env: NodeJS.ProcessEnv): Promise<string> {
      mkdirSync(path('data'));
      writeFileSync(path('server.cjs'), SERVER);
      server = new Program('server', [process.execPath, 'server.cjs', '--dsn', 'hunter2'], {
        cwd: path(),
        env,
      });
      return server.until('its port', () => /^\d+/.exec(server.stdout)?.[0]);
    }
    afterEach(() => server.end());

    it('prints each setting with its evidence, and no secret', async () => {
      const port = await startServer({ SMTP: 'hunter3' });
      const join = `127.0.0.1:${(await freePorts(1))[0]}`;
      const { code, stdout, stderr } = await run(
        'config',
        'derive',
        `${server.pid}`,
        '--probe',
        '--join',
        join,
      );
      expect(code, stderr).to.equal(0);
      expect(stdout + stderr).not.to.include('hunter');
      for (const text of [
        'server.cjs --dsn <hidden>',
        path('data/rows'),
        `keep: ${path('data')}/\n`,
        'keep-ignore: [/server.pid]',
        `front-mode: [${port}=http]`,
        `WorkingDirectory=${path()}\n`,
        'SMTP',
        'before it responds',
        'Nothing was changed',
      ]) {
        expect(stdout).to.include(text);
      }

      const [, printed = ''] = stdout.split(/^==> .*\n/m);
      writeFileSync(path('printed.yaml'), printed);
      expect((await run('config', 'check', path('printed.yaml'))).code).to.equal(2);
      writeFileSync(path('printed.yaml'), printed.replace('<hidden>', 'hunter2'));
      expect((await run('config', 'check', path('printed.yaml'))).stdout).to.include('is valid');
    });

    it('does not wait for the proxy before a second machine has joined', async () => {
      await startServer({});
      const { stdout, stderr } = await run('config', 'derive', `${server.pid}`);
      expect(stdout, stderr).to.include('The service is down until a second machine has joined');
      expect(stdout).not.to.include('serve-alone').and.not.include('When the proxy responds');
    });

    it('leaves the mode of a public port to the user, unless that serves HTTP', async () => {
      const port = await startServer({});
      const service = serviceOf(await readProcess(server.pid), undefined);
      const missingFor = async (host: string, probes: boolean): Promise<string[]> => {
        const front = { name: 'front', value: [`${host}:80=${port}`], evidence: '' };
        const { missing } = await nodeConfig(service, findDataDirectory(service), [], probes, [front]);
        return missing.map(({ name }) => name);
      };
      expect(await missingFor('0.0.0.0', false)).to.include('front-mode');
      expect(await missingFor('0.0.0.0', true)).not.to.include('front-mode');
      expect(await missingFor('127.0.0.1', false)).not.to.include('front-mode');
    });

    it('does not take a process title for the command, and sends no request unless asked', async () => {
      await startServer({ TITLE: 'node' });
      const service = serviceOf(await readProcess(server.pid), undefined);
      const { missing, text } = await nodeConfig(service, findDataDirectory(service), [], false);
      expect(missing.map(({ name }) => name)).to.eql(['run', 'join']);
      writeFileSync(path('node.yaml'), text);
      expect(await readSettings(path('node.yaml')).catch(String)).to.include('run has no value');
      expect(server.stdout).not.to.include('request');
    });
  });

  for (const [title, script] of [
    ['a container client', 'exec ./docker -c "read line <fifo"'],
    ['the monitor of a Podman container', 'exec ./conmon -c "read line <fifo"'],
    ['a shell script that runs a container client', './docker -c "read line <fifo"; exit'],
  ] as const) {
    it(`refuses ${title}`, async () => {
      for (const name of ['docker', 'conmon']) copyFileSync('/bin/sh', path(name));
      execFileSync('mkfifo', [path('fifo')]);
      const program = new Program(title, ['sh', '-c', script], { cwd: path() });
      // The pipe opens once the client runs, and the client exits when it is closed.
      const pipe = await open(path('fifo'), 'w');
      try {
        expect(await findService(`${program.pid}`).catch(String)).to.include(
          'Run paxosd inside that container',
        );
      } finally {
        await pipe.close();
        await program.ended;
      }
    });
  }

  it('names the units that would stop together with the service, before the step that stops it', async () => {
    const unit = unitWith({
      RequiredBy: 'web.service',
      BoundBy: 'worker.service',
      ConsistsOf: 'web.service',
    });
    const service = serviceOf(MAIN, unit);
    expect(caveatsOf(service, undefined).join()).to.include('web.service, worker.service');
    const [before] = (await nextSteps(service, undefined, undefined)).split('systemctl stop');
    expect(before)
      .to.include('paxosd@shop.service')
      .and.include('systemctl edit --full web.service worker.service');
    expect(await nextSteps(serviceOf(MAIN, unitWith({})), undefined, undefined)).not.to.include('edit');
  });

  it('creates a working directory below the replicated one on the other machines', async () => {
    mkdirSync(path('data/app/run'), { recursive: true });
    const created = async (WorkingDirectory: string): Promise<string[]> => {
      const steps = await nextSteps(serviceOf(MAIN, unitWith({ WorkingDirectory })), path('data'), undefined);
      return [...steps.matchAll(/install -d -o .* (\S+)$/gm)].map(([, directory]) => directory!);
    };
    const all = [path('data'), path('data/app'), path('data/app/run')];
    expect(await created(path('data/app/run'))).to.eql(all);
    expect(await created(`!${path('data/app/run')}`)).to.eql(all);
    for (const other of [path('data'), path(), `!${path('data/missing')}`]) {
      expect(await created(other)).to.eql([path('data')]);
    }
  });

  it('names the environment files that it replaces with the values in the process', () => {
    const properties = { EnvironmentFiles: '/etc/default/shop (ignore_errors=yes)' };
    const caveats = (command: string[]): string =>
      caveatsOf(serviceOf(MAIN, unitWith(properties, command)), undefined).join();
    expect(caveats(['/bin/shop', '$OPTIONS'])).to.include(
      'Later changes to /etc/default/shop have no effect',
    );
    expect(caveats(['/bin/shop'])).not.to.include('/etc/default/shop');
  });

  it('explains why it cannot use a target', async () => {
    expect(await findService('99999999').catch(String)).to.include('no process has the pid');
    expect(await findService('redis*').catch(String)).to.include('one systemd service');
    expect(problemIn({ LoadState: 'not-found' })).to.include('does not exist');
    expect(problemIn({ LoadState: 'masked' })).to.include('the files here may be outdated');
    expect(problemIn({ MainPID: '1', DynamicUser: 'yes' })).to.include('fixed user');
    expect(problemIn({ MainPID: '1', TriggeredBy: 'shop.socket' })).to.include('sockets from systemd');
  });

  for (const [command, shown] of [
    ['serve --http=127.0.0.1:3000 -c /etc/passwd', 'serve --http=127.0.0.1:3000 -c /etc/passwd'],
    ['-psecret 1234 --db=postgres://ann:secret@db c2VjcmV0==', '<hidden> <hidden> --db=<hidden> <hidden>'],
    ['--requirepass server --token=etc /secret/..', '--requirepass <hidden> --token=<hidden> <hidden>'],
  ] as const) {
    it(`prints the arguments ${command} as ${shown}`, () => {
      expect(redactCommand(['shop', ...command.split(' ')], MAIN)).to.equal(`shop ${shown}`);
    });
  }

  it('stores a command exactly', async () => {
    const command = ['/bin/shop', 'a b', '', `"it's"`, '$HOME', 'x: y #z', '\\', 'two\nlines', '>'];
    const chosen = { path: path(), evidence: '' };
    const join = [{ address: '::1', port: '7001' }];
    const { text } = await nodeConfig(
      serviceOf({ ...MAIN, command }, undefined),
      { chosen, candidates: [] },
      join,
      false,
    );
    writeFileSync(path('node.yaml'), text);
    const [first] = await readSettings(path('node.yaml'));
    expect(splitWords(first!.values[0]!.text)).to.eql(command);
  });

  it('chooses a data directory only if the evidence is unambiguous', () => {
    for (const name of ['a/inner', 'b']) mkdirSync(path(name), { recursive: true });
    const chosen = (written_files: string[], ReadWritePaths = ''): string | undefined =>
      findDataDirectory(
        serviceOf({ ...MAIN, written_files, working_directory: path() }, unitWith({ ReadWritePaths })),
      ).chosen?.path;
    expect(chosen([], `-${path('a')} /var/log /etc`)).to.equal(path('a'));
    expect(chosen([path('a/inner/db')], path('a'))).to.equal(path('a'));
    expect(chosen([path('b/db')], path('a'))).to.equal(undefined);
    expect(chosen(['/etc/shop.db'], path('a'))).to.equal(undefined);
    expect(chosen([path('b/access.log')])).to.equal(undefined);
    expect(chosen(['/var/lib/shop.db'])).to.equal(undefined);
    expect(chosen([])).to.equal(undefined);
  });

  it('warns of a directory that the command names outside the replicated one', () => {
    for (const name of ['state', 'closed']) mkdirSync(path(name));
    const service = serviceOf(MAIN, unitWith({}, ['/bin/shop', `--data=${path('closed')}`]));
    expect(caveatsOf(service, path('state')).join()).to.include(`The command names ${path('closed')}`);
    expect(caveatsOf(service, path('closed')).join()).not.to.include('The command names');
  });

  it('takes the command from the process if the unit forks or uses variables', () => {
    expect(serviceOf(MAIN, unitWith({})).launch.command).to.eql(['/bin/shop']);
    for (const unit of [unitWith({ Type: 'forking' }), unitWith({}, ['/bin/shop', '$OPTIONS'])]) {
      expect(serviceOf(MAIN, unit).launch.command).to.eql(MAIN.command);
    }
  });

  it('names the settings that it omits, and the ports that bypass the proxy', () => {
    const assignments = assignmentsIn('User=a\nExecReload=login \\\n# note\n  secret=1\n', 'shop.service');
    const main = { ...MAIN, listeners: [{ host: '0.0.0.0', port: 3000 }] };
    const caveats = caveatsOf(serviceOf(main, { ...unitWith({}), assignments }), undefined);
    expect(caveats).to.include(
      'Not copied from shop.service, because the program starts without them: ExecReload.',
    );
    expect(caveats.join()).to.include('0.0.0.0:3000, where clients bypass');
  });

  it('can lift every restriction of the template', () => {
    const assignments = assignmentsIn(readText('docs/deploy/paxosd@.service'), 'paxosd@shop.service');
    const template = [...new Set(assignments.map(({ name }) => name))];
    const restrictions = template.slice(
      template.indexOf('NoNewPrivileges'),
      template.indexOf('SystemCallErrorNumber'),
    );
    expect(restrictions).to.have.members([
      ...SANDBOX_SWITCHES,
      ...Object.keys(SANDBOX_FILTERS),
      'CapabilityBoundingSet',
    ]);
    for (const [name, value] of Object.entries(SANDBOX_FILTERS)) {
      expect(assignments).to.deep.include({ name, value, section: 'Service' });
    }
  });

  it('does not let a file name become a setting', () => {
    const service = serviceOf(MAIN, undefined);
    expect(overrideFile(service, '/srv/100% a').text).to.include('ReadWritePaths="/srv/100%% a"\n');
    expect(() => overrideFile(service, '/srv/a\nUser=root')).to.throw('control character');
    expect(comment('a\nrun: b\\')).to.equal('# a?run: b?');
  });

  it('does not select HTTP mode for a port that rejects the probe', async () => {
    for (const response of ['HTTP/1.0 400 Bad Request\r\n\r\n', '-ERR unknown command\r\n', '']) {
      const other = createServer((socket) =>
        socket
          .on('error', () => socket.destroy())
          .resume()
          .end(response),
      );
      await once(other.listen(0, '127.0.0.1'), 'listening');
      const is_http = await servesHttp({ host: '127.0.0.1', port: (other.address() as AddressInfo).port });
      other.close();
      expect(is_http).to.equal(false);
    }
  });

  it('does not select HTTP mode for a port that also serves HTTP/2, as for gRPC', async () => {
    const http2 = createHttp2Server();
    const both = createServer((socket) => {
      socket.on('error', () => socket.destroy());
      socket.once('readable', () => {
        const first = socket.read() as Buffer;
        socket.unshift(first);
        if (first.toString().startsWith('PRI')) http2.emit('connection', socket);
        else socket.resume().end('HTTP/1.0 404 Not Found\r\n\r\n');
      });
    });
    await once(both.listen(0, '127.0.0.1'), 'listening');
    const is_http = await servesHttp({ host: '127.0.0.1', port: (both.address() as AddressInfo).port });
    both.close();
    expect(is_http).to.equal(false);
  });
});

describe('the files of config derive --write, when a system call fails', () => {
  useDiskSweeps()(
    'are complete, removed or named in the error, and never replaced',
    7,
    async ({ directory, withFault }) => {
      const files = ['a', 'b'].map((name) => ({
        path: `${directory}/${name}`,
        mode: 0o600,
        text: 'text',
        shown: '',
      }));
      const error = await withFault(() => createFiles(files).then(() => undefined, String));
      if (error !== undefined) {
        for (const name of readdirSync(directory)) {
          expect(error.split('incomplete')[1]).to.include(`${directory}/${name}`);
        }
        return;
      }
      expect(await createFiles([{ ...files[0]!, text: 'other' }]).catch(String)).to.include(
        'Nothing was changed',
      );
      for (const { path } of files) {
        expect(readFileSync(path, 'utf8')).to.equal('text');
        expect(statSync(path).mode & 0o777).to.equal(0o600);
      }
    },
  );
});
