import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { expect } from 'chai';
import { readRunEnvironment } from '../../src/cli/arguments/run-environment.js';
import { settingsIn } from '../../src/cli/config/config-file.js';
import { pathsFor } from '../../src/cli/derive/files.js';
import { nodeConfig } from '../../src/cli/derive/node-config.js';
import { overrideFile, unitFiles } from '../../src/cli/derive/override.js';
import { serviceOf } from '../../src/cli/derive/service.js';
import { assignmentsIn } from '../../src/cli/derive/unit-file.js';
import { isApplied } from '../../src/cli/derive/setting-names.js';
import { undecidedSettings } from '../../src/cli/derive/unit-settings.js';
import { workingDirectoryOf, type Unit, type UnitCommand } from '../../src/cli/derive/unit.js';
import { parseConfiguration } from '../../src/cli/setup/configuration.js';
import { createProgram } from '../../src/cli/program.js';
import { installationOfService, type Choices } from '../../src/cli/setup/installation.js';
import { hiddenPrograms, originalUnit, type OriginalUnit } from '../../src/cli/setup/machine.js';
import { patience_ms } from '../../src/cli/setup/readiness.js';
import { isServing, restorationText } from '../../src/cli/setup/service-start.js';
import { undoCommands } from '../../src/cli/setup/undo.js';
import { checkUnitText } from '../../src/cli/setup/unit-check.js';
import type { ShownView } from '../../src/cli/terminal/status-details.js';
import { splitWords } from '../../src/process/shell-words.js';
import { freePorts } from '../support/cluster-ports.js';
import { MAIN, unitWith } from './services.js';
import { run, useSandbox } from './support.js';

/** test/system/package/setup-conditions.test.ts and setup-undo.test.ts test the same under systemd. */

const KEEP = '/var/lib/shop';
const PATHS = pathsFor('shop');
const JOIN = [{ address: '10.0.0.1', port: '7001' }];

function command(...words: string[]): UnitCommand {
  return { words, ignores_failure: false, expands_variables: true, is_privileged: false };
}

describe('the replacement of a service', function () {
  this.timeout(60_000);
  const { path } = useSandbox();
  const choices = (more: Partial<Choices> = {}): Choices => ({
    join: JOIN,
    keep: path(),
    settings: [{ name: 'front-mode', value: ['tcp'], evidence: '' }],
    proxy_ports: [],
    omit: [],
    ...more,
  });

  describe("reproduces the program's start", () => {
    const with_variables: Unit = {
      ...unitWith({ User: 'shop', EnvironmentFiles: '/etc/default/shop (ignore_errors=yes)' }),
      environment: ['PATH=/srv/venv/bin'],
      assignments: [],
    };

    it("with variables that are not in the node's unit", async () => {
      const service = serviceOf(MAIN, with_variables);
      const [override, variables] = unitFiles(service, KEEP);
      expect(override!.text).not.to.match(/^EnvironmentFile=|venv/m);
      expect(override!.text).to.include('--property=EnvironmentFile=-/etc/default/shop');
      expect(variables).to.include({ path: PATHS.variables, text: 'PATH="/srv/venv/bin"\n', mode: 0o600 });
      const installation = await installationOfService(service, choices());
      expect(installation.files[0]!.text).to.include(`run-environment: ${PATHS.run_environment}\n`);
    });

    it('and its reload, unless that needs root', () => {
      const reloadOf = (one: UnitCommand): string | undefined =>
        /^ExecReload=(.*)/m.exec(
          overrideFile(serviceOf(MAIN, { ...with_variables, reload: [one] }), KEEP).text,
        )?.[1];
      const signal = command('/bin/kill', '-HUP', '$MAINPID');
      const expected = `:paxosd exec --data-dir ${PATHS.data} --if-primary -- /bin/sh -fc "/bin/kill -HUP $MAINPID"`;
      expect(reloadOf(signal)).to.equal(expected);
      expect(reloadOf({ ...signal, is_privileged: true })).to.equal(expected);
      expect(reloadOf({ ...command('/bin/shopctl'), is_privileged: true })).to.equal(undefined);
    });

    it('without HOME if it had none', () => {
      expect(overrideFile(serviceOf(MAIN, unitWith({})), KEEP).text).to.match(/^User=$/m);
      expect(overrideFile(serviceOf(MAIN, unitWith({ User: 'root' })), KEEP).text).to.match(/^User=root$/m);
      const process_only = serviceOf({ ...MAIN, environment: ['USER=shop'] }, undefined);
      expect(overrideFile(process_only, KEEP).text)
        .to.match(/^UnsetEnvironment=HOME$/m)
        .and.not.match(/^UnsetEnvironment=USER$/m);
    });

    it('with invisible characters in its arguments', async () => {
      const words = ['/bin/shop', 'a\u00A0b\u200B\uFEFF\u2028\u0085'];
      const data = { chosen: { path: path(), evidence: '' }, candidates: [] };
      const { text } = await nodeConfig(serviceOf(MAIN, unitWith({}, words)), data, JOIN, false);
      const [setting] = await settingsIn(Buffer.from(text), 'node.yaml');
      expect(splitWords(setting!.values[0]!.text)).to.eql(words);
    });

    it("in the user's home for WorkingDirectory=~", async () => {
      expect(await workingDirectoryOf('!~', 'root')).to.equal('/root');
      expect(await workingDirectoryOf('-/srv/shop/', 'root')).to.equal('/srv/shop');
    });

    it('from the settings that systemd applies', () => {
      const text =
        'Wants=a.service\n[Unit]\nAfter=b.service\n[Service]\nRequires=c.service\nEnvironment=A=1 \\\n\n# note\n' +
        'RuntimeDirectory=web\nNice=1 \\\\\nLogsDirectory=a \\\n; note\n b\n[Install]\nCacheDirectory=web\n[X-Own]\nKey=1';
      const applied = assignmentsIn(text, 'shop.service').filter(isApplied);
      expect(applied.map(({ name, value }) => `${name}=${value}`)).to.eql([
        'After=b.service',
        'Environment=A=1',
        'RuntimeDirectory=web',
        'Nice=1 \\\\',
        'LogsDirectory=a   b',
      ]);
    });

    it('or asks for a decision on a privileged command, and on a variable with quotes', () => {
      const undecided = (unit: Unit, environment: string[] = []): string[] =>
        undecidedSettings(serviceOf({ ...MAIN, environment }, unit), KEEP).map(({ name }) => name);
      expect(undecided({ ...unitWith({ ExecStart: '+x' }), is_privileged: true })).to.eql(['ExecStart']);
      const prepared = { ...unitWith({ ExecStartPre: 'x' }), start_pre: [command('/bin/a', '$OPTIONS')] };
      expect(undecided(prepared, ["OPTIONS='two words'"])).to.eql(['ExecStartPre']);
      expect(undecided(prepared, ['OPTIONS=two words'])).to.eql([]);
    });
  });

  it('refuses a port beyond loopback, unless the proxy takes it over or it is blocked', async () => {
    const service = serviceOf({ ...MAIN, listeners: [{ host: '::', port: 3000 }] }, unitWith({}));
    const refusal = await installationOfService(service, choices()).then(() => 'accepted', String);
    expect(refusal).to.include('listens on [::]:3000');
    await installationOfService(service, choices({ proxy_ports: [3000] }));
    const blocked = { name: 'program-port-blocked', value: 'true', evidence: '' };
    const { files } = await installationOfService(
      service,
      choices({ settings: [...choices().settings, blocked] }),
    );
    expect(files[0]!.text).to.include('program-port-blocked: true\n');
  });

  it('lets a service continue on the first machine until a second has joined', async () => {
    const service = serviceOf(MAIN, unitWith({}));
    const join = ['10.0.0.1', '10.0.0.2'].map((address) => ({ address, port: '7001' }));
    const { files } = await installationOfService(service, choices({ join, proxy_ports: [3000] }));
    expect(files[0]!.text).to.include('serve-alone: true\n');
  });

  it('reads a configuration as the node does', async () => {
    const lines = [
      'join: 10.0.0.1:7001',
      'http: 127.0.0.1:8001',
      `key: ${PATHS.key}`,
      `data-dir: ${PATHS.data}`,
    ];
    const parse = (text: string): Promise<unknown> =>
      parseConfiguration(createProgram(), 'shop', text).catch(String);
    expect(await parse(lines.join('\r'))).to.have.nested.property('flags.key', PATHS.key);
    expect(await parse([...lines, 'app: a\u00A0b'].join('\n'))).to.include('invisible character U+00A0');
  });

  it('accepts a byte-order mark in an import, and refuses UTF-16', async () => {
    const errorFor = async (encoding: BufferEncoding): Promise<string> => {
      writeFileSync(path('export'), '\uFEFF{"paxosd_setup":1,"name":"other"}\r\n', encoding);
      return (await run('setup', 'shop', '--import', path('export'))).stderr;
    };
    expect(await errorFor('utf8')).to.include('is not for shop');
    expect(await errorFor('utf16le')).to.include('save it as UTF-8');
  });

  it('names a program that links to a directory which the sandbox hides', async () => {
    writeFileSync(path('python'), '', { mode: 0o755 });
    symlinkSync('/bin/sh', path('visible'));
    const hidden = (program: string): Promise<string[]> =>
      hiddenPrograms({ dataDir: '', run: program }, path());
    expect(await hidden('./visible')).to.eql([]);
    expect((await hidden('./python')).length).to.equal(/^\/(tmp|var\/tmp|root|home)\//.test(path()) ? 1 : 0);
  });

  describe('checks the node', () => {
    it("in a unit without the service's own commands", () => {
      const commands = [
        command('chown', PATHS.key),
        command('chgrp', PATHS.config),
        command('rm', '/run/shop.sock'),
      ];
      const text = checkUnitText('shop', '[Service]\nUser=shop', commands);
      expect(text.match(/^ExecStartPre=.*/gm)).to.eql([
        'ExecStartPre=',
        `ExecStartPre=+chgrp ${PATHS.config}`,
      ]);
    });

    it("for its program on the program's PATH, and for the addresses of its proxy", async () => {
      for (const name of ['data', 'bin']) mkdirSync(path(name));
      writeFileSync(path('bin/shop'), '#!/bin/sh\n', { mode: 0o755 });
      const [port] = await freePorts(1);
      const check = async (search_path: string, front: string): Promise<string> => {
        writeFileSync(path('variables'), `PATH=${search_path}\0LOG_LEVEL=WARNING\0`);
        const settings = {
          run: 'shop',
          'run-environment': path('variables'),
          keep: `${path('data')}/`,
          front,
        };
        writeFileSync(path('node.yaml'), JSON.stringify(settings));
        const { stdout, stderr } = await run('config', 'check', '--machine', path('node.yaml'));
        return stdout + stderr;
      };
      expect(await check(path('bin'), `127.0.0.2:${port}=${port}`)).to.include('is valid');
      expect(await check(path('data'), `127.0.0.2:${port}=${port}`)).to.include('no such program "shop"');
      expect(await check(path('bin'), `0.0.0.0:${port}=${port}`)).to.include(
        'move the program to another one',
      );
    });

    it('for a complete file of variables, without quoting it', () => {
      writeFileSync(path('variables'), 'A=b=\nc\0EMPTY=\0');
      expect(readRunEnvironment(path('variables'))).to.eql({ A: 'b=\nc', EMPTY: '' });
      writeFileSync(path('variables'), 'TOKEN=hunter2\n');
      expect(() => readRunEnvironment(path('variables'))).to.throw(/^(?!.*hunter2).*env -0/);
      expect(() => readRunEnvironment(path('absent'))).to.throw('cannot read');
    });
  });

  it('waits for a slow first start as long as the node does', () => {
    const patience = (kept: object): number => patience_ms({ kept } as ShownView, 300_000);
    expect(patience({ health: 'starting', starts: 1 })).to.equal(300_000);
    expect(patience({ health: 'starting', starts: 2 })).to.equal(60_000);
  });

  describe('is undone', () => {
    const running = originalUnit('shop.service', { ActiveState: 'active' });
    const retired = { is_running: false, is_retired: true };
    const undo = (before: OriginalUnit, now: Partial<OriginalUnit>): string[] =>
      undoCommands(before, { original: { ...before, ...now }, state: ['state'], files: ['file'] }, 'aside')
        .filter(([program]) => program === 'mv' || program === 'systemctl')
        .map((words) => (words[0] === 'mv' ? `mv ${words.at(-1)}` : words[1]!));

    it("by moving the node's data away before the service can start", () => {
      expect(undo(running, retired)).to.eql(['mv state', 'unmask', 'start', 'mv file', 'daemon-reload']);
    });

    it('and calls the service restored only if it is active and listens', () => {
      const text = (state: string, ...ports: number[]): string =>
        restorationText('shop', { state, ports }, [80]);
      expect(text('active', 80)).to.match(/was restored.*port 80\.$/);
      expect(text('active', 81)).to.include('no longer listens on port 80');
      for (const down of [text('active'), text('failed'), text('deactivating', 80)]) {
        expect(down).to.include('is DOWN').and.not.include('restored');
      }
      expect(isServing({ state: 'active', ports: [80] }, [80, 443])).to.equal(false);
      expect(isServing({ state: 'active', ports: [] }, [])).to.equal(false);
    });

    it('by enabling a local unit, unless the user had disabled it', () => {
      const local = { ...running, is_local: true };
      expect(undo(local, retired)).to.include('enable');
      expect(undo({ ...local, ...retired }, retired)).to.include('enable');
      expect(undo({ ...local, is_retired: true }, retired))
        .to.include('start')
        .and.not.include('enable');
    });
  });
});
