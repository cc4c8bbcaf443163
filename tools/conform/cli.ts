import { existsSync } from 'node:fs';
import type { Command } from 'commander';
import type { Harness, Suite } from './harness/suite.js';
import type { Check } from './common/check.js';
import { splitWords } from '../../src/process/shell-words.js';
import { wholeNumber } from '../../src/cli/arguments/values.js';
import { Exit } from '../../src/cli/terminal/failure.js';
import { print } from '../../src/cli/terminal/print.js';
import { onStopSignals } from '../../src/cli/terminal/signals.js';

interface ConformFlags {
  readonly only?: readonly string[];
  readonly list?: true;
  readonly json?: true;
  readonly strict?: true;
  readonly jobs: number;
  readonly patienceMs: number;
}

interface ClientFlags extends ConformFlags {
  readonly driver?: true;
}

const MAX_JOBS = 64;
const DEFAULT_JOBS = 4;

/** Long enough for a client or an election on a busy machine. */
const DEFAULT_PATIENCE_MS = 10_000;
const MAX_PATIENCE_MS = 600_000;

/** Conventional exit code after SIGINT. */
const INTERRUPTED = 130;

const EXAMPLES = `
Examples:
  paxosd conform client -- python3 ask.py       the client gets PAXOS_SERVERS=HOST:PORT,HOST:PORT,…
  paxosd conform app --value 'add a' --value take -- python3 jobs.py
  paxosd conform agent -- ./agent --me {self} --others {peers} --data {dir}
  paxosd conform client --list

tools/README.md describes how the program under test is started and controlled.
Exit codes: 0 all required checks passed, 1 a required check failed, 2 usage error.`;

/** `paxosd conform`: tests third-party implementations against spec.md. */
export function addConform(program: Command): void {
  const conform = program
    .command('conform')
    .summary('run conformance tests on a client, application or agent')
    .description(
      'Test an implementation of spec.md against simulated peers and report the rules that it violates.',
    )
    .addHelpText('after', EXAMPLES);
  addFlags(
    conform.command('client').description('Test a client against a mock cluster.'),
    'client command; reads one value per input line and prints one response per line, or exits with 1 if a request fails',
  )
    .option('--driver', 'control the client with the JSON protocol in clients/README.md, "Driver"')
    .action((command: readonly string[], flags: ClientFlags) =>
      examine(command, flags, ({ clientSuite }) =>
        clientSuite({ command, is_driver: flags.driver === true, timeout_ms: flags.patienceMs }),
      ),
    );
  addApp(conform);
  addAgent(conform);
}

interface AppFlags extends ConformFlags {
  readonly value?: readonly string[];
}

/** Most applications do not recognize these values, but must still respond to them. */
const PLAIN_VALUES = ['one', 'two', 'one', 'three', 'two'];

function addApp(conform: Command): void {
  addFlags(
    conform
      .command('app')
      .summary('Test an application against a mock node.')
      .description("Test an application against a mock node. Its requests change the application's files."),
    'application command, as given to --app',
  )
    .option(
      '--value <text>',
      'valid request for the application; repeat the flag with requests that depend on each other',
      collect,
    )
    .action(async (command: readonly string[], { value: values = PLAIN_VALUES, ...flags }: AppFlags) => {
      const { whyFilesAreLive, whyDatabaseIsUsed } = await import('../../src/app/runtime/shared-files.js');
      const options = { command, values, timeout_ms: flags.patienceMs, whyFilesAreLive, whyDatabaseIsUsed };
      await examine(command, flags, ({ appSuite }) => appSuite(options));
    });
}

interface AgentFlags extends ConformFlags {
  readonly init?: readonly string[];
}

function addAgent(conform: Command): void {
  addFlags(
    conform.command('agent').description('Test an agent against mock peers, clients and an application.'),
    'command that runs an agent until it is killed; {self}, {peers} and {dir} expand to its address, its peer addresses and its data directory',
  )
    .option('--init <command>', 'command that creates the data directory first', splitWords)
    .action((command: readonly string[], { init = [], ...flags }: AgentFlags) =>
      examine(command, flags, ({ agentSuite }) =>
        agentSuite({ command, init, timeout_ms: flags.patienceMs }),
      ),
    );
}

function collect(text: string, earlier: readonly string[] = []): readonly string[] {
  return [...earlier, text];
}

function addFlags(command: Command, what: string): Command {
  return command
    .argument('[command...]', what)
    .option('--only <name>', 'run only checks with this name or prefix; may be repeated', collect)
    .option('--list', 'list the checks and their rules without running them')
    .option('--json', 'print the results as JSON, including transcripts')
    .option('--strict', 'also fail on missing extensions and ignored recommendations')
    .option('--jobs <n>', 'number of concurrent checks', wholeNumber(1, MAX_JOBS), DEFAULT_JOBS)
    .option(
      '--patience-ms <ms>',
      'timeout for each expected message',
      wholeNumber(1, MAX_PATIENCE_MS),
      DEFAULT_PATIENCE_MS,
    );
}

async function examine<Of extends Harness, One extends Check<Of>>(
  command: readonly string[],
  flags: ConformFlags,
  suiteOf: (tool: typeof import('./index.js')) => Suite<Of, One>,
): Promise<void> {
  const tool = await import('#tools/conform/index.js');
  const { chosen, citation, endAll, findingText, hasPassed, isOnPath, run, summaryText } = tool;
  const suite = suiteOf(tool);
  const { only = [] } = flags;
  const checks = chosen(suite.checks, only);
  if (checks.length === 0) {
    throw new RangeError(`--only: no check is named ${only.join(' or ')}; --list shows all checks`);
  }
  if (flags.list) {
    const listed = ({ name, level, clause, rule }: One): string =>
      `${name}  (${level}; ${citation(clause)})\n    ${rule}\n`;
    print(flags.json ? asJson(checks.map(describe)) : checks.map(listed).join(''));
    return;
  }
  const [file] = command;
  if (file === undefined) throw new RangeError('missing command: specify the program to test after "--"');
  if (!(file.includes('/') ? existsSync(file) : isOnPath(file))) {
    throw new RangeError(`cannot run "${file}": program not found; check the command after "--"`);
  }
  onStopSignals(
    () => {
      endAll();
      process.exit(INTERRUPTED);
    },
    () => process.exit(INTERRUPTED),
  );
  const findings = await run(suite, {
    only,
    jobs: flags.jobs,
    ...(!flags.json && { onFinding: (finding) => print(findingText(finding)) }),
  });
  print(flags.json ? asJson(findings) : summaryText(findings));
  process.exitCode = hasPassed(findings, flags.strict === true) ? Exit.Ok : Exit.Failed;
}

function describe<Of>({ name, level, clause, rule }: Check<Of>): object {
  return { name, level, clause, rule };
}

function asJson(value: unknown): string {
  return `${JSON.stringify(value, undefined, 2)}\n`;
}
