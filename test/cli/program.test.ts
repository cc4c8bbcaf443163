import { expect } from 'chai';
import { CommanderError, type Command } from 'commander';
import { withImpliedCluster } from '../../src/cli/implied-cluster.js';
import { COMMAND_GROUPS } from '../../src/cli/manual/groups.js';
import { createProgram } from '../../src/cli/program.js';
import { VERSION } from '../../src/index.js';
import { readText } from '../project/docs/markdown.js';

interface Parsed {
  readonly error: unknown;
  readonly stdout: string;
  readonly stderr: string;
}

/** Parses arguments that reach no action, and returns the error and the output. */
async function parse(...args: readonly string[]): Promise<Parsed> {
  const program = createProgram();
  let stdout = '';
  let stderr = '';
  const capture = (command: Command): void => {
    command.configureOutput({
      writeOut: (text) => (stdout += text),
      writeErr: (text) => (stderr += text),
    });
    command.commands.forEach(capture);
  };
  capture(program);
  const error = await program.parseAsync(args, { from: 'user' }).then(
    () => undefined,
    (reason: unknown) => reason,
  );
  return { error, stdout, stderr };
}

async function expectUsage(args: readonly string[], ...parts: readonly string[]): Promise<void> {
  const { error, stdout, stderr } = await parse(...args);
  expect(error, args.join(' ')).to.be.instanceOf(CommanderError);
  expect((error as CommanderError).exitCode).not.to.equal(0);
  expect(stdout).to.equal('');
  expect(stderr).to.match(/^paxosd: /);
  for (const part of [...parts, 'run "paxosd --help"']) expect(stderr).to.include(part);
}

async function expectOptionError(args: readonly string[], ...parts: readonly string[]): Promise<void> {
  const { error } = await parse(...args);
  expect(error).to.be.instanceOf(Error);
  expect((error as Error).name).to.equal('OptionError');
  for (const part of parts) expect((error as Error).message).to.include(part);
}

describe('the command line', () => {
  it('groups the commands and the flags of start by task, with the usual ones first', async () => {
    expect((await parse('--help')).stdout).to.match(
      /^Run nodes:\n +cluster .*^Monitor a cluster:\n +status /ms,
    );
    expect((await parse('help', 'start')).stdout).to.match(
      /\n\nCommon options:\n +--data-dir .*^Unmodified program:\n +--run .*^Other options:\n/ms,
    );
    const { commands } = createProgram();
    const namesIn = (groups: object): string[] => Object.values(groups).join(' ').split(' ');
    expect(commands.map((command) => command.name())).to.include.members(namesIn(COMMAND_GROUPS));
  });

  it('describes only the basic flags in start --help, and names all others', async () => {
    const { stdout: brief } = await parse('start', '--help');
    const { stdout: full } = await parse('help', 'start');
    expect(brief).to.include('--keep <path>').and.include('"paxosd help start"').and.not.include('<ms>');
    expect(brief.match(/--[a-z-]+/g)).to.include.members(full.match(/(?<=^ {2})--[a-z-]+/gm)!);
  });

  it('has help for every command and flag, with examples', async () => {
    const { stdout } = await parse('--help');
    const names = createProgram().commands.map((command) => command.name());
    expect(names).to.include.members(['init', 'start', 'cluster', 'status', 'done', 'journal']);
    for (const name of names) {
      expect(stdout).to.match(new RegExp(`^ +${name} .*[a-z]`, 'm'));
      const help = (await parse(name, '--help')).stdout;
      expect(help, name)
        .to.include('Examples:\n')
        .and.match(new RegExp(`^ .*paxosd ${name} `, 'm'));
    }
    for (const command of createProgram().commands) {
      for (const option of command.options.filter(({ hidden }) => !hidden)) {
        expect(option.description, `${command.name()} ${option.flags}`).not.to.equal('');
      }
    }
  });

  it('prints the version', async () => {
    expect((await parse('--version')).stdout).to.equal(`${VERSION}\n`);
  });

  it('rejects an unknown command or flag and suggests the closest one', async () => {
    await expectUsage(['strat'], "unknown command 'strat'", 'Did you mean start?');
    await expectUsage(
      ['start', '--data-dir', 'x', '--htp', 'y'],
      "unknown option '--htp'",
      'Did you mean --http?',
    );
    await expectUsage(
      ['start', '--data-dirr', 'x'],
      "unknown option '--data-dirr'",
      'Did you mean --data-dir?',
    );
    await expectUsage(['status', '1', '--jsn'], "unknown option '--jsn'", 'Did you mean --json?');
    await expectUsage(['init', 'x', '--listen', '127.0.0.1:1', '--data-dir', 'x'], 'too many arguments');
    await expectUsage(['journal', 'a', 'b'], 'too many arguments');
  });

  it('implies the command cluster only for flags that include --app', () => {
    for (const args of [
      ['--app', './kvapp'],
      ['--nodes', '1', '--app=kvapp'],
    ]) {
      expect(withImpliedCluster(args)).to.deep.equal(['cluster', ...args]);
    }
    for (const args of [[], ['--data-dir', 'x'], ['start', '--app', 'kvapp'], ['--help', '--app', 'kvapp']]) {
      expect(withImpliedCluster(args)).to.deep.equal(args);
    }
  });

  it('gives a local cluster the defaults of npm start', () => {
    const cluster = createProgram().commands.find((command) => command.name() === 'cluster');
    const { nodes, basePort, dataDir } = cluster!.opts<Record<string, string | number>>();
    expect(readText('package.json')).to.include(
      ` cluster --nodes ${nodes} --base-port ${basePort} --data-dir ${dataDir} --app kvapp"`,
    );
  });

  it('rejects a command without its required arguments', async () => {
    await expectUsage(['init', '--data-dir', 'x'], "'--listen <host:port>' not specified");
    await expectUsage(['start'], "'--data-dir <dir>' not specified");
    await expectUsage(['start', '--data-dir'], 'argument missing');
    for (const command of ['status', 'done', 'journal']) {
      await expectUsage([command], 'missing required argument');
    }
  });

  it('rejects numbers that are malformed or out of range', async () => {
    const cluster = (nodes: string, port: string) => [
      'cluster',
      '--nodes',
      nodes,
      '--base-port',
      port,
      '--data-dir',
      'x',
    ];
    await expectUsage(cluster('0', '7001'), "'--nodes <n>' argument '0' is invalid", 'from 1 to 31');
    await expectUsage(cluster('32', '7001'), "argument '32'", 'from 1 to 31');
    await expectUsage(cluster('three', '7001'), "argument 'three'");
    await expectUsage(cluster('3', '65536'), "'--base-port <port>' argument '65536'", 'from 1 to 65535');
    const start = (...flags: string[]) => ['start', '--data-dir', 'x', ...flags];
    await expectUsage(start('--heartbeat-ms', '0.5'), "'--heartbeat-ms <ms>' argument '0.5'", 'an integer');
    await expectUsage(start('--segment-bytes', '1'), "'--segment-bytes <n>' argument '1'", 'from 1024');
    await expectUsage(start('--log-format', 'xml'), 'Allowed choices are pretty, json');
    await expectUsage(['done', '7001', '--timeout-ms', '0'], "'--timeout-ms <ms>' argument '0'");
  });

  it('refuses addresses that are not HOST:PORT, and names the flag', async () => {
    const init = (listen: string, peers: string) => [
      'init',
      '--listen',
      listen,
      '--peers',
      peers,
      '--data-dir',
      'x',
    ];
    const good = '127.0.0.1:7001';
    await expectOptionError(init('::1:7001', good), '--listen: "::1:7001"', '[2001:db8::1]:7001');
    await expectOptionError(
      init(good, '127.0.0.1:7002,127.0.0.1'),
      '--peers: "127.0.0.1"',
      'such as 10.0.0.1:7001',
    );
    await expectOptionError(init(good, '127.0.0.1:7002,'), '--peers: ""');
    await expectOptionError(['status', 'here'], 'status: "here" is not HOST:PORT');
    await expectOptionError(['done', '7001', '70000'], 'done: "127.0.0.1:70000" is not HOST:PORT');
  });
});
