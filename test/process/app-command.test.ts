import { execFile } from 'node:child_process';
import { chmod, mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';

import { expect } from 'chai';

import {
  checkCommand,
  childEnvironment,
  listenerFlags,
  type CommandOptions,
} from '../../src/process/app-command.js';
import { splitWords } from '../../src/process/shell-words.js';

const run = promisify(execFile);

describe('the --app command (spec.md, "Applications")', () => {
  let folder: string;

  before(async () => {
    folder = await mkdtemp(join(tmpdir(), 'app-command-'));
    await writeFile(join(folder, 'program'), '#!/bin/sh\n');
    await chmod(join(folder, 'program'), 0o755);
    await writeFile(join(folder, 'text'), 'not to be run\n');
    await chmod(join(folder, 'text'), 0o644);
    await mkdir(join(folder, 'folder'));
  });

  after(() => rm(folder, { recursive: true, force: true }));

  const options = (command: string, more: Partial<CommandOptions> = {}): CommandOptions => ({
    command,
    ownCommands: { kvapp: ['/usr/bin/node', '/somewhere/kvapp.js'] },
    env: { PATH: `/nowhere-at-all:${folder}` },
    ...more,
  });

  const faultOf = async (command: string) => {
    const checked = await checkCommand(options(command));
    return checked.ok ? expect.fail(`${command} was taken`) : checked.text;
  };

  it('splits as a shell would and finds the program on PATH', async () => {
    const command = `program --name "two words" 'it''s' a\\ b "" '{"json":1}'`;
    expect(await checkCommand(options(command))).to.deep.equal({
      ok: true,
      file: join(folder, 'program'),
      args: ['--name', 'two words', 'its', 'a b', '', '{"json":1}'],
    });
  });

  it('takes a path, and runs nothing through a shell', async () => {
    const checked = await checkCommand(options(`${folder}/program '$HOME;' "*"`));
    expect(checked).to.deep.equal({ ok: true, file: join(folder, 'program'), args: ['$HOME;', '*'] });
  });

  it('warns that shell expansions are passed literally', async () => {
    for (const word of ['$HOME/data', '*.txt', '~/data', '`date`', 'http://host/?a=1&b=2']) {
      expect(await checkCommand(options(`program -x ${word}`))).to.deep.equal({
        ok: true,
        file: join(folder, 'program'),
        args: ['-x', word],
        note: `--app: the command is not run by a shell: the application receives ${word} literally`,
      });
    }
  });

  it('rejects shell operators and suggests an equivalent command', async () => {
    const advice = 'has no effect; use: --app';
    expect(await faultOf('program > out.txt')).to.equal(
      `--app: the command is not run by a shell, so > ${advice} "sh -c 'program > out.txt'"`,
    );
    expect(await faultOf('kvapp 2>&1 | cat')).to.include(
      `so 2>&1 ${advice} "sh -c '/usr/bin/node /somewhere/kvapp.js 2>&1 | cat'"`,
    );
    expect(await faultOf('cd data; program')).to.include(`so data; ${advice} "sh -c 'cd data; program'"`);
    const awkward = `program "a b" && echo 'it' $X`;
    const [, line = ''] = (await faultOf(awkward)).split(' --app ');
    const { stdout } = await run('sh', ['-c', `printf %s ${line}`]);
    expect(splitWords(stdout)).to.deep.equal(['sh', '-c', awkward]);
    for (const command of [
      "program '>' a",
      'program \\> a',
      "program \"a > b\" $'it\\'s > ' c",
      'program -> a=>b',
    ]) {
      expect(await checkCommand(options(command)), command).to.include({ ok: true });
    }
  });

  it('takes the backslash away where a shell does', async () => {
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
    expect(await checkCommand(shadowed)).to.deep.include({ file: join(folder, 'program') });
    expect(await faultOf('constructor')).to.include('no such program "constructor" on PATH');
  });

  it('looks into its own bin folder last', async () => {
    const own = { env: { PATH: '/nowhere-at-all', PAXOS_MAX_LINE_BYTES: '5' }, binFolder: folder };
    expect(await checkCommand(options('program', own))).to.deep.include({ file: join(folder, 'program') });
    const environment = childEnvironment(options('program', own), { address: '127.0.0.1', port: '7' }, 2000);
    expect(environment).to.deep.equal({
      PYTHONUNBUFFERED: '1',
      PYTHONHASHSEED: '0',
      PATH: `/nowhere-at-all:${folder}`,
      PAXOS_ADDR: '127.0.0.1',
      PAXOS_PORT: '7',
      PAXOS_MAX_LINE_BYTES: '2000',
    });
    const asked = { env: { PYTHONHASHSEED: 'random', PYTHONUNBUFFERED: '' } };
    expect(childEnvironment(options('program', asked), { address: '127.0.0.1', port: '7' }, 2000)).to.include(
      asked.env,
    );
    expect(listenerFlags({ address: '127.0.0.1', port: '7' })).to.deep.equal([
      '-paxos_addr=127.0.0.1',
      '-paxos_port=7',
    ]);
  });

  it('reports the cause and remedy for an invalid command', async () => {
    expect(await faultOf('')).to.equal('--app: the command is empty; give a program, such as --app kvapp');
    expect(await faultOf('  ')).to.include('is empty');
    expect(await faultOf('""')).to.include('is empty');
    expect(await faultOf('program "open')).to.equal('--app: unterminated quote or escape in: program "open');
    expect(await faultOf('program \\')).to.include('unterminated');
    expect(await faultOf('program \0')).to.equal('--app: the command contains a NUL character');
    expect(await faultOf('missing one')).to.equal(
      '--app: no such program "missing" on PATH; install it, or give its path (./missing)',
    );
    expect(await faultOf(`${folder}/missing`)).to.equal(`--app: no such program ${folder}/missing`);
    expect(await faultOf(`${folder}/folder`)).to.equal(`--app: ${folder}/folder is not a regular file`);
    expect(await faultOf(`${folder}/text`)).to.equal(
      `--app: ${folder}/text is not executable; run chmod +x on it, or start the command with its interpreter`,
    );
    expect(await faultOf('\u001b[31mred')).to.include('"\\u{1b}[31mred"');
  });
});
