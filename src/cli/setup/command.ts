/**
 * `paxosd setup`: makes this machine a node under systemd.
 *
 * Every form of the command obtains an `Installation`: from its flags, from a running service, from another
 * machine, or from the files of an earlier attempt. The rest is common: inspect the machine, plan, ask,
 * execute, and wait for the member. If that fails on the first machine, a replaced service is restored. The
 * result is the same as that of the manual steps, so the command stores no state of its own.
 */
import assert from 'node:assert';
import { createReadStream } from 'node:fs';
import { isAbsolute, resolve } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { isatty } from 'node:tty';
import { Option, type Command } from 'commander';
import { standardError } from '../../cluster/common/output.js';
import { describeError } from '../../common/errors.js';
import { pathExists } from '../../common/file-io.js';
import { decodeTextFile, isUtf16, UTF16_ERROR } from '../../common/text-file.js';
import { readAddress } from '../../core/types/address.js';
import { formatAddress, OptionError, type Address } from '../../index.js';
import { ownCredentials } from '../../keys/credentials.js';
import { readKeyring } from '../../keys/key-file.js';
import { isWildcard } from '../../net/common/hosts.js';
import { DEFAULT_START_TIMEOUT_MS } from '../../cluster/common/options.js';
import { hideOutput } from '../commands/key.js';
import { hasIdentity } from '../commands/join.js';
import type { StartFlags } from '../commands/start.js';
import { OWN_FLAGS } from '../commands/start-line.js';
import { connectable } from '../config/admin-config.js';
import { pathsFor } from '../derive/files.js';
import type { Setting } from '../derive/node-config.js';
import { paragraph } from '../terminal/columns.js';
import { CommandFailure } from '../terminal/failure.js';
import { print } from '../terminal/print.js';
import { asTyped, commandLine, suggestConfig } from '../terminal/shell.js';
import { onStopSignals } from '../terminal/signals.js';
import type { ShownView } from '../terminal/status-details.js';
import { summaryText } from '../terminal/status-summary.js';
import { parseConfiguration } from './configuration.js';
import { execute, planText, requireConsent } from './execution.js';
import { firstInstallation, nameFor } from './first-machine.js';
import type { Installation } from './installation.js';
import { inspectMachine, requireSystemd, type Machine } from './machine.js';
import { planOf, type Purpose, type Step } from './plan.js';
import { awaitMember } from './readiness.js';
import { decodeInstallation, encodeInstallation, readInstallation } from './transfer.js';
import { Undo } from './undo.js';

const EXAMPLES = `
Examples:
  paxosd setup notes --join a:7001,b:7001,c:7001 --run ./notes --keep /srv/notes/data --front 0.0.0.0:8090=8000
  paxosd setup radicale.service --join a:7001,b:7001,c:7001
  paxosd setup jobs --join a:7001,b:7001,c:7001 --app "python3 jobs.py"
  ssh root@a paxosd setup notes --export | paxosd setup notes --import -

Run one of the first three on the first machine, and the last on each other machine. The command replaces no file, and can
be repeated. See docs/guides/deploy.md.
Exit codes: 0 this machine is a usable member, 1 it is not, 2 usage error or missing decision.`;

/** The flags of `paxosd start` that the first machine writes into the configuration, with their help. */
const SETTINGS: Readonly<Record<string, string>> = {
  join: 'node addresses of all machines, with this one first',
  run: 'program to replicate; a new one runs in /srv/NAME',
  keep: "absolute path of the directory with all of the program's data",
  'keep-ignore': 'pattern for files that need not be replicated; repeatable',
  front: "proxy listen address and the program's local port; repeatable",
  'front-mode': 'proxy mode, such as http (default: tcp; for a service, the result of a probe of each port)',
  'pre-start': 'command that must succeed on the primary before each start of the program',
  'health-url': 'path or URL of a health check for the program',
  app: 'deterministic application, in place of --run; it runs in /srv/NAME',
};

const REPEATABLE: ReadonlySet<string> = new Set(['keep-ignore', 'front', 'front-mode']);

interface SetupFlags {
  readonly omit?: readonly string[];
  readonly export?: true;
  readonly import?: string;
  readonly yes?: true;
}

export function addSetup(program: Command, start: Command): void {
  const setup = program
    .command('setup')
    .summary('install and start a node under systemd')
    .description(
      'Install this machine as a node under systemd, start it, and wait until it is a usable member. The first ' +
        'machine creates the configuration, the key and the cluster, and the others import them.',
    )
    .argument('<name>', 'name of the cluster and of its user, or UNIT.service to replace a running service');
  const options = Object.keys(SETTINGS).flatMap((name) =>
    start.options.filter((model) => model.name() === name).map(settingOption),
  );
  for (const option of options) setup.addOption(option);
  const first_only = [...options.map((option) => option.attributeName()), 'omit'];
  setup
    .option(
      '--omit <setting>',
      'setting of the service to drop, if the command asks for a decision on it; repeatable',
      (name: string, before?: readonly string[]) => [...(before ?? []), name],
    )
    .addOption(
      new Option(
        '--export',
        "print this machine's installation, including its secrets, for --import",
      ).conflicts([...first_only, 'import']),
    )
    .addOption(
      new Option(
        '--import <file>',
        'join the cluster with the output of --export; - is standard input',
      ).conflicts(first_only),
    )
    .option('--yes', 'execute the plan without asking')
    .addHelpText('after', EXAMPLES)
    .action(async (target: string, flags: SetupFlags) => {
      const name = nameFor(target);
      if (flags.export) return exportInstallation(program, name);
      if (flags.import !== undefined) {
        const installation = decodeInstallation(name, await readInput(flags.import));
        await requireSystemd(name);
        return install(program, 'join', installation, flags);
      }
      const typed = options.flatMap((option): Setting[] => {
        const value = setup.getOptionValue(option.attributeName()) as Setting['value'];
        return value === undefined ? [] : [{ name: option.name(), value, evidence: `From ${option.long}.` }];
      });
      return install(
        program,
        'create',
        await firstInstallation(program, target, typed, flags.omit ?? []),
        flags,
      );
    });
}

/** Returns a flag that validates its values as `model` does, and retains their text. */
function settingOption(model: Option): Option {
  const name = model.name();
  const flags = name === 'keep' ? '--keep <dir>' : model.flags;
  return new Option(flags, SETTINGS[name]).argParser((text, before?: string | string[]) => {
    model.parseArg?.(text, undefined);
    if (REPEATABLE.has(name)) return [before ?? [], text].flat();
    if (before !== undefined) throw new OptionError(`--${name}: is given twice. Remove one`);
    if (text.trim() === '') throw new OptionError(`--${name}: the value is empty`);
    if (name !== 'keep') return text;
    if (!isAbsolute(text)) {
      throw new OptionError('--keep: expected an absolute path, such as /srv/notes/data');
    }
    return `${resolve(text)}/`;
  });
}

async function readInput(file: string): Promise<string> {
  if (file === '-' && isatty(0)) {
    throw new OptionError(
      '--import: standard input is a terminal. Pipe the output of --export into this command',
    );
  }
  const bytes = await buffer(file === '-' ? process.stdin : createReadStream(file)).catch(
    (error: unknown) => {
      throw new OptionError(`--import: cannot read ${file}: ${describeError(error)}`);
    },
  );
  if (isUtf16(bytes)) throw new OptionError(`--import: the input ${UTF16_ERROR}`);
  return decodeTextFile(bytes);
}

async function exportInstallation(program: Command, name: string): Promise<void> {
  if (isatty(1)) {
    throw new OptionError(
      '--export: the output contains the cluster key. Redirect it to a file, or pipe it to --import',
    );
  }
  await requireSystemd(name);
  const { config, data } = pathsFor(name);
  if (!pathExists(config) || !hasIdentity(data)) {
    throw new CommandFailure(
      `cannot export ${name}: this machine has no such node. Set up the first machine first`,
    );
  }
  const { settings, flags } = await parseConfiguration(program, name);
  const shared = ['--join', '--auto-init', ...(flags.listen && isWildcard(flags.listen) ? ['--listen'] : [])];
  const own = settings.find(
    ({ option: { long = '' }, value }) =>
      value !== undefined && OWN_FLAGS.has(long) && !shared.includes(long),
  );
  if (own !== undefined) {
    throw new CommandFailure(
      `cannot export ${name}: ${own.where}: "${own.option.name()}" applies only to this machine. ` +
        'Export from another member, or remove the setting meanwhile',
    );
  }
  const installation = await readInstallation(name, flags);
  hideOutput();
  print(encodeInstallation(installation));
}

async function install(
  program: Command,
  purpose: Purpose,
  installation: Installation,
  { yes }: SetupFlags,
): Promise<void> {
  const { name, files, warning } = installation;
  const { config } = pathsFor(name);
  const { flags } = await parseConfiguration(
    program,
    name,
    files.find(({ path }) => path === config)?.text ?? '',
  );
  const machine = await inspectMachine(installation, flags);
  const steps = planOf(purpose, installation, machine);
  print(planText(paragraph(summaryOf(purpose, machine)), steps));
  const warn = (): void => standardError.write(warning === undefined ? '' : paragraph(warning, 'WARNING: '));
  warn();
  if (yes === undefined) {
    await requireConsent(warning === undefined ? undefined : 'Execute this plan despite the warning?');
  }

  const { original } = machine;
  const undo = purpose === 'create' && original ? new Undo(installation, machine, original) : undefined;
  const view = await startMember(name, flags, steps, undo !== undefined).catch(async (error: unknown) => {
    const outcome =
      (await undo?.run()) ?? 'Fix the cause, and repeat this command. It continues where it has stopped.';
    throw new CommandFailure(
      `${error instanceof Error ? error.message : String(error)}\n${outcome.trimEnd()}`,
    );
  });
  suggestConfig(config);
  const conclusion = conclusionOf(name, flags.join ?? [], view);
  print(`\n${summaryText(view, [], (text) => asTyped(text, undefined))}\n${conclusion}`);
  // Nothing has stopped at the first warning.
  if (yes !== undefined) warn();
}

/** With `can_undo`, a signal rejects the promise, and later ones are ignored so that the undoing completes. */
async function startMember(
  name: string,
  flags: StartFlags,
  steps: readonly Step[],
  can_undo: boolean,
): Promise<ShownView> {
  const { http, startTimeoutMs: start_timeout_ms = DEFAULT_START_TIMEOUT_MS } = flags;
  assert(http !== undefined, 'parseConfiguration requires "http"');
  const controller = new AbortController();
  const interrupt = (signal: string): void =>
    controller.abort(new CommandFailure(`the set-up was interrupted by ${signal}`));
  if (can_undo) {
    onStopSignals(interrupt, () => undefined);
    process.on('SIGHUP', interrupt);
  }
  await execute(steps, controller.signal);
  const effect = can_undo ? 'restores the service, unless the program has started' : 'ends only the wait';
  print(paragraph(`Started paxosd@${name}. Waiting until it is a usable member; Ctrl-C ${effect}.`));
  return awaitMember(`paxosd@${name}`, {
    http: connectable(http),
    credentials: ownCredentials(await readKeyring(pathsFor(name).key), 'operate'),
    start_timeout_ms,
    interruption: controller.signal,
  });
}

export function summaryOf(purpose: Purpose, machine: Machine): string {
  const { data_directory, keep, original, is_enabled, is_unreachable } = machine;
  if (data_directory === 'initialized') {
    const changes =
      keep === undefined || is_enabled
        ? ''
        : ` If the program has run without the node, its changes in ${keep} are set aside, and replaced with the cluster's files.`;
    return `The node is already installed. Start it, unless it is running.${changes}`;
  }
  if (purpose === 'join') {
    const data =
      keep === undefined ? '' : ` Any files in ${keep} are set aside, and replaced with the cluster's.`;
    return `Add this machine to the cluster.${data}`;
  }
  const data = keep === undefined ? '' : ` with the data in ${keep}`;
  const outage =
    original === undefined
      ? ''
      : ' The service is unavailable until the node has copied that data, and is restored if the program then does not start.';
  const alone = is_unreachable
    ? ' Its address is a loopback address here, so no other machine can join.'
    : '';
  return `Create a cluster${data}.${alone}${outage}`;
}

function conclusionOf(name: string, join: readonly Address[], { asked, members, kept }: ShownView): string {
  const done = `This machine is member ${asked} of the cluster ${name}.`;
  const remaining = join.filter((node) => !members.some(({ address }) => address === formatAddress(node)));
  const own = readAddress(members.find(({ id }) => id === asked)?.address ?? '');
  if (remaining.length === 0 || own === undefined) {
    if (!kept) return `${done}\n`;
    const drill = commandLine(['paxosd', 'drill', '--config', pathsFor(name).config]);
    return `${paragraph(`${done} Reboot each machine once, and then test that the data survives a crash:`)}\n  ${drill}\n`;
  }
  const from = commandLine(['ssh', `root@${own.address}`, 'paxosd', 'setup', name, '--export']);
  const hosts = remaining.map(({ address }) => address).join(' and ');
  return (
    paragraph(`${done} Install paxosd and the program on ${hosts}, and run this there as root:`) +
    `\n  ${from} | paxosd setup ${name} --import -\n`
  );
}
