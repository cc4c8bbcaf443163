import { Option, type Command } from 'commander';
import { configuredAddress } from '../../cluster/endpoint/listening.js';
import { ApplicationMetadata } from '../../journal/application-metadata.js';
import { readIdentity } from '../../journal/identity.js';
import { disk } from '../../journal/storage.js';
import { ExposedPorts } from '../../keep/program/health/exposed-ports.js';
import { OptionError } from '../../options/options.js';
import { refuseUnsafe, whyExposed } from '../../options/unsafe-settings.js';
import { mistakenPaths } from '../arguments/literal-paths.js';
import { KEY_VARIABLE } from '../arguments/common-flags.js';
import { applyFile, nodeOptions } from '../config/config-flag.js';
import { print } from '../terminal/print.js';
import { addDerive } from './config-derive.js';
import { checkMachine } from './machine-check.js';
import { startOptions, type StartFlags } from './start.js';

const EXAMPLES = `
Examples:
  paxosd config derive radicale --join 10.0.0.1:7001,10.0.0.2:7001,10.0.0.3:7001 --probe
  paxosd config template > /etc/paxosd/notes.yaml
  paxosd config check /etc/paxosd/notes.yaml

Each setting is a flag of "paxosd start" or "paxosd init" without its dashes. A repeatable flag takes a list.
Exit codes: 0 success, 1 cannot inspect the service or create its files, 2 usage error or invalid file.`;

const HEADER = `# Settings of a paxosd node, for "paxosd start --config FILE". Remove the # before those that you need.
# A repeatable setting takes a list, such as [a, b]. Relative paths start at the node's working directory.
`;

interface CheckFlags {
  readonly dataDir?: string;
  readonly machine?: true;
  readonly pids?: string[] | true;
}

/** `paxosd config`: generates and validates configuration files. */
export function addConfig(program: Command, start: Command): void {
  const config = program
    .command('config')
    .summary('generate or check a configuration file')
    .description('Generate or check the YAML file for --config.')
    .addHelpText('after', EXAMPLES);
  addDerive(config);
  config
    .command('template')
    .description('Print a configuration file with every setting and its description, commented out.')
    .action(() => {
      const help = program.createHelp();
      const entry = (option: Option): string =>
        `\n## ${help.optionDescription(option)}\n# ${option.name()}: ${/<.*>$/.exec(option.flags)?.[0] ?? 'true'}\n`;
      print(HEADER + nodeOptions(program).map(entry).join(''));
    });
  config
    .command('check')
    .description(
      'Validate a configuration file as "paxosd start --config" does. Files, programs and ports are checked at startup.',
    )
    .argument('<file>', 'configuration file')
    .option('--data-dir <dir>', "the node's data directory, if the file does not name it")
    // `paxosd setup` passes this in a copy of the node's unit, and the processes of the program before an upgrade.
    .addOption(new Option('--machine').hideHelp())
    .addOption(new Option('--pids [pid...]').hideHelp())
    .action(async (file: string, { machine, dataDir, pids }: CheckFlags) => {
      await applyFile(program, start, file);
      const data_dir = dataDir ?? (start.getOptionValue('dataDir') as string | undefined);
      start.setOptionValue('dataDir', data_dir ?? 'data');
      if (start.getOptionValue('key') === undefined) start.setOptionValue('key', process.env[KEY_VARIABLE]);
      await checkSettings(start, Array.isArray(pids) ? pids.map(Number) : []);
      if (machine) await checkMachine(start.opts<StartFlags>());
      print(`${file} is valid\n`);
      if (await mayStopEchoing(start.opts<StartFlags>())) print(ECHO_ADVICE);
      if (data_dir === undefined) print('To check it against an existing node too, add --data-dir.\n');
    });
}

const ECHO_ADVICE =
  'The data does not show whether the cluster has an external application, so the node will wait for one. ' +
  'If it has none, add "echo: true" when you start this release.\n';

/** This is no reason to refuse the settings, because they are right for an external application. */
async function mayStopEchoing({ dataDir, app, keep, witness, echo }: StartFlags): Promise<boolean> {
  if ([app, keep, witness, echo].some((flag) => flag !== undefined)) return false;
  if ((await readIdentity(dataDir).catch(() => undefined)) === undefined) return false;
  const metadata = await ApplicationMetadata.open(disk, dataDir).catch(() => undefined);
  return metadata?.needs_app === undefined;
}

/** Rejects with everything that would make `start` refuse its settings, or the program that runs as `pids`. */
async function checkSettings(start: Command, pids: readonly number[]): Promise<void> {
  const flags = start.opts<StartFlags>();
  const refusal = await startOptions(flags).then(
    () => undefined,
    (error: unknown) => {
      if (error instanceof OptionError) return error.message;
      throw error;
    },
  );
  // A node that exists needs no listen address in its settings, because it has stored one.
  const identity = await readIdentity(flags.dataDir).catch(() => undefined);
  const exposure = identity && whyExposed(flags, configuredAddress(identity, flags.listen));
  const ports = new ExposedPorts(
    [],
    () => pids,
    () => undefined,
  );
  const bypass = flags.keep === undefined || flags.programPortBlocked ? undefined : ports.findRefusal();
  refuseUnsafe(
    ...mistakenPaths(start),
    ...(refusal?.split('\n') ?? []),
    exposure,
    bypass && `--run: ${bypass}`,
  );
}
