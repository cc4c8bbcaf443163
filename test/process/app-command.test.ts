import { execFile } from 'node:child_process';
import { chmod, mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';

import { expect } from 'chai';

import {
  checkCommand,
  childEnvironment,
  listenerFlags,
  type CommandOptions,
} from '../../src/process/app-command.js';
import { textWithoutArguments } from '../../src/common/command-arguments.js';
import { useTempDirectory } from '../support/temp-directory.js';

const run = promisify(execFile);

describe('the --app command (spec.md, "Applications")', () => {
  const directory = useTempDirectory('suite');

  before(async () => {
    await writeFile(join(directory(), 'program'), '#!/bin/sh\n');
    await chmod(join(directory(), 'program'), 0o755);
    await writeFile(join(directory(), 'text'), 'not to be run\n');
    await chmod(join(directory(), 'text'), 0o644);
    await mkdir(join(directory(), 'subdirectory'));
  });

  const options = (command: string, more: Partial<CommandOptions> = {}): CommandOptions => ({
    command,
    ownCommands: { kvapp: ['/usr/bin/node', '/somewhere/kvapp.js'] },
    env: { PATH: `/nowhere-at-all:${directory()}` },
    ...more,
  });

  const errorOf = async (command: string) => {
    const checked = await checkCommand(options(command));
    return checked.ok ? expect.fail(`${command} was accepted`) : checked.text;
  };

  it('splits as a shell would and finds the program on PATH', async () => {
    const command = `program --name "two words" 'it''s' a\\ b "" '{"json":1}'`;
    expect(await checkCommand(options(command))).to.deep.equal({
      ok: true,
      file: join(directory(), 'program'),
      args: ['--name', 'two words', 'its', 'a b', '', '{"json":1}'],
    });
  });

  it('accepts a path, and passes quoted shell characters literally', async () => {
    const checked = await checkCommand(options(`${directory()}/program '$HOME;' "*"`));
    expect(checked).to.deep.equal({ ok: true, file: join(directory(), 'program'), args: ['$HOME;', '*'] });
  });

  it('warns that shell expansions are passed literally', async () => {
    for (const word of ['$HOME/data', '*.txt', '~/data', '`date`', 'http://host/?a=1&b=2']) {
      expect(await checkCommand(options(`program -x ${word}`))).to.deep.equal({
        ok: true,
        file: join(directory(), 'program'),
        args: ['-x', word],
        note: '--app: the command is not run by a shell: the application receives argument 2 literally',
      });
    }
  });

  it('quotes no argument in a warning or a refusal, because it may be a password', async () => {
    for (const command of [
      'program --password secret$1',
      'program --password secret;',
      'program --password secret > out.txt',
      "program --password secret'1",
      'PASSWORD=secret program',
      'PASSWORD=secret/1 program',
    ]) {
      const checked = await checkCommand(options(command));
      expect(checked.ok ? checked.note : checked.text, command)
        .to.be.a('string')
        .and.not.include('secret');
      if (!command.includes("'")) expect(textWithoutArguments(command)).to.not.include('secret');
    }
  });

  it('rejects shell operators and suggests a shell', async () => {
    const advice = 'has no effect; put the rest of the command in place of … and use: --app';
    expect(await errorOf('program > out.txt')).to.equal(
      `--app: the command is not run by a shell, so > ${advice} "sh -c 'program …'"`,
    );
    expect(await errorOf('kvapp 2>&1 | cat')).to.include(
      `so 2> ${advice} "sh -c '/usr/bin/node /somewhere/kvapp.js …'"`,
    );
    expect(await errorOf('cd data; program')).to.include(`so ; ${advice} "sh -c 'cd …'"`);
    for (const command of [
      "program '>' a",
      'program \\> a',
      "program \"a > b\" $'it\\'s > ' c",
      'program -> a=>b',
    ]) {
      expect(await checkCommand(options(command)), command).to.include({ ok: true });
    }
  });

  it('removes backslashes exactly as a shell does', async () => {
    const command = String.raw`program "exec app --port \$PORT \`x\` \\ \" \n" '\$PORT' \$PORT`;
    const { stdout } = await run('sh', ['-c', `printf '%s\\0' ${command}`]);
    const checked = await checkCommand(options(command));
    expect(checked).to.deep.include({ args: stdout.split('\0').slice(1, -1) });
  });

  it('falls back to a bundled program that is not on PATH', async () => {
    expect(await checkCommand(options('kvapp --verbose'))).to.deep.equal({
      ok: true,
      file: '/usr/bin/node',
      args: ['/somewhere/kvapp.js', '--verbose'],
    });
    const shadowed = options('program x', { ownCommands: { program: ['/usr/bin/node', 'own.js'] } });
    expect(await checkCommand(shadowed)).to.deep.include({ file: join(directory(), 'program') });
    expect(await errorOf('constructor')).to.include('no such program "constructor" on PATH');
    expect(await errorOf(`${directory()}/kvapp`)).to.match(/no such program .*give only its name, kvapp$/);
  });

  it("searches the inherited PATH, and sets the application's environment", async () => {
    const own = { env: { PATH: `/nowhere-at-all:${directory()}`, PAXOS_MAX_LINE_BYTES: '5' } };
    expect(await checkCommand(options('program', own))).to.deep.include({
      file: join(directory(), 'program'),
    });
    const environment = childEnvironment(options('program', own), { address: '127.0.0.1', port: '7' }, 2000);
    expect(environment).to.deep.equal({
      PYTHONUNBUFFERED: '1',
      PYTHONHASHSEED: '0',
      PATH: `/nowhere-at-all:${directory()}`,
      PAXOS_ADDR: '127.0.0.1',
      PAXOS_PORT: '7',
      PAXOS_MAX_LINE_BYTES: '2000',
    });
    const overrides = { env: { PYTHONHASHSEED: 'random', PYTHONUNBUFFERED: '' } };
    expect(
      childEnvironment(options('program', overrides), { address: '127.0.0.1', port: '7' }, 2000),
    ).to.include(overrides.env);
    expect(listenerFlags({ address: '127.0.0.1', port: '7' })).to.deep.equal([
      '-paxos_addr=127.0.0.1',
      '-paxos_port=7',
    ]);
  });

  it("passes the application's own directory, and never that of the caller", () => {
    const inherited = options('program', { env: { PAXOSD_APP_DIR: '/live' } });
    const listener = { address: '127.0.0.1', port: '7' };
    expect(childEnvironment(inherited, listener, 2000, '/own')).to.include({ PAXOSD_APP_DIR: '/own' });
    expect(childEnvironment(inherited, listener, 2000)).not.to.have.property('PAXOSD_APP_DIR');
  });

  it('reports the cause and remedy for an invalid command', async () => {
    expect(await errorOf('')).to.equal('--app: the command is empty; give a program, such as --app kvapp');
    expect(await errorOf('  ')).to.include('is empty');
    expect(await errorOf('""')).to.include('is empty');
    expect(await errorOf('program "open')).to.equal('--app: unterminated quote or escape in the command');
    expect(await errorOf('program \\')).to.include('unterminated');
    expect(await errorOf('program \0')).to.equal('--app: the command contains a NUL character');
    expect(await errorOf('missing one')).to.equal(
      '--app: no such program "missing" on PATH; install it, or give its path (./missing)',
    );
    expect(await errorOf(`${directory()}/missing`)).to.equal(`--app: no such program ${directory()}/missing`);
    expect(await errorOf(`${directory()}/subdirectory`)).to.equal(
      `--app: ${directory()}/subdirectory is not a regular file`,
    );
    expect(await errorOf(`${directory()}/text`)).to.equal(
      `--app: ${directory()}/text is not executable; run chmod +x on it, or start the command with its interpreter`,
    );
    expect(await errorOf('\u001b[31mred')).to.include('"\\u{1b}[31mred"');
  });
});
