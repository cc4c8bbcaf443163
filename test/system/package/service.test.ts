import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { basename } from 'node:path';
import { expect } from 'chai';
import { parse } from 'yaml';
import { serviceManager } from '../../../src/cli/terminal/service-manager.js';
import { run, useSandbox } from '../../cli/support.js';
import { freePorts } from '../../support/cluster-ports.js';
import { itWith } from '../../support/it-with.js';
import { Program } from '../../support/process.js';

const UNITS = ['docs/deploy/paxosd.service', 'docs/deploy/paxosd@.service'];

/** Prints the datagrams received on a Unix socket. */
const LISTENER = `
import socket, sys
listener = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
listener.bind(sys.argv[1])
print("listens", flush=True)
while True:
    print(listener.recv(4096).decode(), flush=True)
`;

describe('a node as a systemd service', function () {
  this.timeout(60_000);
  const { path, launch } = useSandbox();

  for (const file of UNITS) {
    itWith('systemd-analyze')(`${file} is valid and sandboxed`, async () => {
      const unit = path(basename(file).replace('@', '@notes'));
      const text = readFileSync(file, 'utf8');
      // Neither the command nor its user is on this machine.
      await writeFile(
        unit,
        text.replace('=paxosd start', '=/bin/sh start').replace(/^User=.*$/m, 'User=daemon'),
      );
      const analyze = (...args: readonly string[]): string => {
        const { stdout, stderr } = spawnSync('systemd-analyze', [...args, unit], { encoding: 'utf8' });
        return stdout + stderr;
      };
      expect(analyze('verify', '--man=no')).to.equal('');
      // By default, systemd stops restarting a unit after five failures within ten seconds.
      expect(text).to.match(/^\[Unit\]$[^[]*^StartLimitIntervalSec=0$/m);
      const [, exposure] = /exposure level for paxosd\S*\.service: ([\d.]+)/.exec(
        analyze('security', '--offline=true', '--no-pager'),
      )!;
      expect(Number(exposure)).to.be.below(2.5);
    });
  }

  it('the template provides the paths of the example configuration', () => {
    const unit = readFileSync('docs/deploy/paxosd@.service', 'utf8').replaceAll('%i', 'notes');
    const setting = (name: string): string => new RegExp(`^${name}=(.*)$`, 'm').exec(unit)![1]!;
    const config = parse(readFileSync('docs/deploy/notes.yaml', 'utf8')) as Record<string, string>;
    expect(config['keep']).to.match(new RegExp(`^${setting('ReadWritePaths')}/`));
    expect(config['data-dir']).to.equal(`/var/lib/${setting('StateDirectory')}`);
    expect(setting('ExecStartPre')).to.equal(`+chown ${setting('User')} ${config['key']}`);
  });

  itWith('python3')('notifies systemd of readiness, liveness and shutdown', async () => {
    const socket = path('notify');
    const listener = new Program('listener', ['python3', '-c', LISTENER, socket]);
    try {
      await listener.until('the socket', () => listener.stdout.includes('listens') || undefined);
      const [port = 0] = await freePorts(1);
      await run('init', '--listen', `127.0.0.1:${port}`, '--data-dir', path('node'));
      const env = { NOTIFY_SOCKET: socket, WATCHDOG_USEC: '300000' };
      const node = launch(['start', '--data-dir', path('node'), '--log-format', 'json'], env);
      await listener.until(
        'two watchdog notifications',
        () => /WATCHDOG=1[^]*WATCHDOG=1/.exec(listener.stdout) ?? undefined,
      );
      expect(listener.stdout).to.match(/^listens\nREADY=1\n/);
      // READY is repeated, because the first notification may be lost.
      expect(listener.stdout).to.match(/\nREADY=1\nWATCHDOG=1\n/);
      node.signal('SIGTERM');
      await listener.until('the end', () => listener.stdout.includes('STOPPING=1') || undefined);
      expect((await node.ended).code).to.equal(0);
    } finally {
      await listener.end('SIGTERM');
    }
  });

  it('removes the systemd variables from the environment, and is disabled without NOTIFY_SOCKET', () => {
    const env = { WATCHDOG_USEC: '300000', WATCHDOG_PID: '1', HOME: '/' };
    expect(serviceManager(() => undefined, env)).to.equal(undefined);
    expect(env).to.deep.equal({ HOME: '/' });
  });
});
