/**
 * `paxosd setup`: makes this machine a node under systemd, or changes all machines of a cluster (`remote`).
 *
 * For one machine, the command obtains an `Installation`: from its flags, from a running service, from another
 * machine, or from the files of an earlier attempt. The rest is common (`install.ts`). The result is the same as
 * that of the manual steps, so it stores no state of its own.
 */
import { isAbsolute, resolve } from 'node:path';
import { isatty } from 'node:tty';
import { Option, type Command } from 'commander';
import { pathExists } from '../../common/file-io.js';
import { OptionError } from '../../index.js';
import { isWildcard } from '../../net/common/hosts.js';
import { hideOutput } from '../commands/key.js';
import { hasIdentity } from '../commands/join.js';
import { flagNamed, isOwnFlag } from '../arguments/node-flags.js';
import { pathsFor } from '../derive/files.js';
import type { Setting } from '../derive/node-config.js';
import { CommandFailure } from '../terminal/failure.js';
import { print } from '../terminal/print.js';
import { parseConfiguration, parseTyped } from './configuration.js';
import { firstInstallation, nameFor } from './first-machine.js';
import { install, type InstallFlags } from './install.js';
import { requireSystemd } from './machine.js';
import {
  addClusterFlags,
  clusterOperation,
  importOptionsOf,
  repeated,
  type ClusterFlags,
} from './remote/commands.js';
import { createCluster } from './remote/create.js';
import { withMachines } from './remote/session.js';
import { readImport } from './import-input.js';
import { decodeInstallation, encodeInstallation, readInstallation } from './transfer.js';

const EXAMPLES = `
Examples:
  paxosd setup notes --all --join a:7001,b:7001,c:7001 --run ./notes --keep /srv/notes/data --front 0.0.0.0:8090=8000
  paxosd setup radicale.service --all --join a:7001,b:7001,c:7001
  paxosd setup jobs --all --join a:7001,b:7001,c:7001 --app "python3 jobs.py"
  paxosd setup notes --set failover-grace-ms=10000
  paxosd setup notes --backup-to s3://acme/notes
  paxosd setup notes --upgrade paxosd.deb --ssh admin@a
  paxosd setup notes --replace c=d
  paxosd setup notes --undo

These commands reach the machines with ssh, check them all, and show a plan. Each can be repeated. Without --all, the first
three set up only this machine, and each other one then runs: ssh root@a paxosd setup notes --export | paxosd setup notes --import -
See docs/guides/deploy.md and docs/guides/operate.md.
Exit codes: 0 success, 1 refused or failed, 2 usage error or missing decision.`;

/** The flags of `paxosd start` that the first machine writes into the configuration, with their help. */
const SETTINGS: Readonly<Record<string, string>> = {
  join: 'node addresses of all machines; the first has the data, and is this one without --all',
  run: 'program to replicate; a new one runs in /srv/NAME',
  keep: "absolute path of the directory with all of the program's data",
  'keep-ignore': 'pattern for files that need not be replicated; repeatable',
  front: "proxy listen address and the program's local port; repeatable",
  'front-mode':
    'proxy mode, such as http; required unless --front is on loopback, or a service responds to a probe for HTTP',
  'pre-start': 'command that must succeed on the primary before each start of the program',
  'program-port-blocked': 'allow the program to listen beyond loopback, because a firewall blocks its port',
  'health-url': 'path or URL of a health check for the program',
  app: 'deterministic application, in place of --run; it runs in /srv/NAME',
};

const REPEATABLE: ReadonlySet<string> = new Set(['keep-ignore', 'front', 'front-mode']);

interface SetupFlags extends InstallFlags, ClusterFlags {
  readonly all?: true;
  readonly omit?: readonly string[];
  readonly export?: true;
  readonly import?: string;
}

export function addSetup(program: Command, start: Command): void {
  const setup = program
    .command('setup')
    .summary('set up or change a cluster under systemd')
    .description(
      'Install nodes under systemd, start them, and wait until they are usable members. Later, change the settings, ' +
        'the backup, the release or the machines of the whole cluster.',
    )
    .argument('<name>', 'name of the cluster and of its user, or UNIT.service to replace a running service');
  const options = Object.keys(SETTINGS).flatMap((name) =>
    start.options.filter((model) => model.name() === name).map(settingOption),
  );
  for (const option of options) setup.addOption(option);
  const first_only = [...options.map((option) => option.attributeName()), 'omit', 'all'];
  setup
    .option(
      '--omit <setting>',
      'setting of the service to drop, if the command asks for a decision on it; repeatable',
      repeated,
    )
    .option(
      '--accept-different-files',
      "set up a machine although the program's files differ from those of the others",
    )
    .option('--all', 'set up every machine of --join, through ssh')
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
    .addOption(new Option('--stage <stage>').choices(['preview', 'execute']).hideHelp());
  addClusterFlags(setup, [...first_only, 'export', 'import']);
  setup.addHelpText('after', EXAMPLES).action((target: string, flags: SetupFlags) => {
    const typed = options.flatMap((option): Setting[] => {
      const value = setup.getOptionValue(option.attributeName()) as Setting['value'] | true;
      if (value === undefined) return [];
      return [
        { name: option.name(), value: value === true ? 'true' : value, evidence: `From ${option.long}.` },
      ];
    });
    return runSetup(program, target, typed, flags);
  });
}

async function runSetup(
  program: Command,
  target: string,
  typed: readonly Setting[],
  flags: SetupFlags,
): Promise<void> {
  const name = nameFor(target);
  const operation = clusterOperation(program, flags);
  if (operation !== undefined) return withMachines(name, flags.ssh, operation);
  if (flags.all) return setUpAll(program, target, typed, flags);
  if (flags.ssh !== undefined) {
    throw new OptionError('--ssh: applies only to the whole cluster. Add --all, or a flag such as --set');
  }
  if (flags.export) return exportInstallation(program, name);
  if (flags.import === undefined) {
    return install(
      program,
      'create',
      await firstInstallation(program, target, typed, flags.omit ?? []),
      flags,
    );
  }
  const installation = decodeInstallation(name, await readImport(flags.import));
  await requireSystemd(name);
  return install(program, 'join', installation, flags);
}

function setUpAll(
  program: Command,
  target: string,
  typed: readonly Setting[],
  flags: SetupFlags,
): Promise<void> {
  const { join } = parseTyped(program, typed).flags;
  if (join === undefined) {
    throw new OptionError('--all: requires --join, with the node addresses of all machines');
  }
  const wordsOf = ({ name, value = [] }: Setting): string[] =>
    flagNamed('start', `--${name}`)?.value === undefined
      ? [`--${name}`]
      : [value].flat().map((text) => `--${name}=${text}`);
  const words = [target, ...typed.flatMap(wordsOf), ...(flags.omit ?? []).map((name) => `--omit=${name}`)];
  return withMachines(nameFor(target), flags.ssh, (machines) =>
    createCluster(machines, join, words, importOptionsOf(flags)),
  );
}

/** Returns a flag that validates its values as `model` does, and retains their text. */
function settingOption(model: Option): Option {
  const name = model.name();
  if (model.isBoolean()) return new Option(model.flags, SETTINGS[name]);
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
    ({ option: { long = '' }, value }) => value !== undefined && isOwnFlag(long) && !shared.includes(long),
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
