import { Option, type Command } from 'commander';
import { checkPaths } from '../arguments/literal-paths.js';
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
    // `paxosd setup` passes this in a copy of the node's unit.
    .addOption(new Option('--machine').hideHelp())
    .action(async (file: string, { machine }: { readonly machine?: true }) => {
      await applyFile(program, start, file);
      // Many units pass this flag on the command line, and no check here depends on its value.
      if (start.getOptionValue('dataDir') === undefined) start.setOptionValue('dataDir', 'data');
      if (start.getOptionValue('key') === undefined) start.setOptionValue('key', process.env[KEY_VARIABLE]);
      for (const warning of checkPaths(start)) print(`warning: ${warning}\n`);
      await startOptions(start.opts<StartFlags>());
      if (machine) await checkMachine(start.opts<StartFlags>());
      print(`${file} is valid\n`);
    });
}
