import { existsSync } from 'node:fs';
import type { Command } from 'commander';
import { agentSuite } from '../../conform/agents/suite.js';
import { appSuite } from '../../conform/apps/suite.js';
import { clientSuite } from '../../conform/clients/suite.js';
import { findingText, hasPassed, summaryText } from '../../conform/report.js';
import { chosen, run } from '../../conform/run.js';
import { endAll, isOnPath } from '../../conform/harness/subject.js';
import type { Harness, Suite } from '../../conform/harness/suite.js';
import type { Check } from '../../conform/common/check.js';
import { citation } from '../../conform/common/clauses.js';
import { splitWords } from '../../process/shell-words.js';
import { wholeNumber } from '../arguments/values.js';
import { Exit } from '../terminal/failure.js';
import { print } from '../terminal/print.js';
import { onStopSignals } from '../terminal/signals.js';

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
  paxosd conform client -- python3 ask.py       lines in, answers out; PAXOS_SERVERS says where the nodes are
  paxosd conform app --value 'add a' --value take -- python3 jobs.py
  paxosd conform agent -- ./agent --me {self} --others {peers} --data {dir}
  paxosd conform client --list

docs/how-to/conformance.md says how a program is started and told what to do.
Exit codes: 0 every rule that must be kept is, 1 one isn't, 2 wrong usage.`;

/** `paxosd conform`: tests third-party implementations against spec.md. */
export function addConform(program: Command): void {
  const conform = program
    .command('conform')
    .summary('examine a client, an application or an agent of your own')
    .description(
      'Plays the other side of a program that was written from spec.md, and says which of its rules are broken.',
    )
    .addHelpText('after', EXAMPLES);
  addFlags(
    conform.command('client').description('Plays a cluster towards a client.'),
    'a program that reads a value from each line of its input, and prints the answer on a line',
  )
    .option('--driver', 'the program is told by JSON instead, as in clients/README.md, "Driver"')
    .action((command: readonly string[], flags: ClientFlags) =>
      examine(
        command,
        flags,
        clientSuite({ command, is_driver: flags.driver === true, patience_ms: flags.patienceMs }),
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
    conform.command('app').description('Plays a node towards an application.'),
    'a program as it would stand behind --app',
  )
    .option(
      '--value <text>',
      'a value that the application knows; repeat it, so that one builds on the other',
      collect,
    )
    .action((command: readonly string[], { value: values = PLAIN_VALUES, ...flags }: AppFlags) =>
      examine(command, flags, appSuite({ command, values, patience_ms: flags.patienceMs })),
    );
}

interface AgentFlags extends ConformFlags {
  readonly init?: readonly string[];
}

function addAgent(conform: Command): void {
  addFlags(
    conform.command('agent').description('Plays peers, clients and an application towards an agent.'),
    'a program that runs an agent until it is killed; {self}, {peers} and {dir} stand for its address, those of its peers, and its data directory',
  )
    .option('--init <command>', 'run this first, to make the data directory', splitWords)
    .action((command: readonly string[], { init = [], ...flags }: AgentFlags) =>
      examine(command, flags, agentSuite({ command, init, patience_ms: flags.patienceMs })),
    );
}

function collect(text: string, earlier: readonly string[] = []): readonly string[] {
  return [...earlier, text];
}

function addFlags(command: Command, what: string): Command {
  return command
    .argument('[command...]', what)
    .option('--only <name>', 'play this check, or all whose names begin so; may be repeated', collect)
    .option('--list', 'print the checks with their rules, and play none')
    .option('--json', 'print what was found as JSON, with all that was said')
    .option('--strict', 'fail also if an extension is absent, or advice is not followed')
    .option('--jobs <n>', 'checks at a time', wholeNumber(1, MAX_JOBS), DEFAULT_JOBS)
    .option(
      '--patience-ms <ms>',
      'how long to wait for what must come',
      wholeNumber(1, MAX_PATIENCE_MS),
      DEFAULT_PATIENCE_MS,
    );
}

async function examine<Of extends Harness, One extends Check<Of>>(
  command: readonly string[],
  flags: ConformFlags,
  suite: Suite<Of, One>,
): Promise<void> {
  const { only = [] } = flags;
  const checks = chosen(suite.checks, only);
  if (checks.length === 0)
    throw new RangeError(`--only: no check is called ${only.join(' or ')}; --list names all`);
  if (flags.list) {
    print(flags.json ? asJson(checks.map(describe)) : checks.map(listed).join(''));
    return;
  }
  const [file] = command;
  if (file === undefined) throw new RangeError('name the program to examine behind "--"');
  if (!isThere(file)) throw new RangeError(`"${file}" behind "--" is no program here`);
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

function isThere(file: string): boolean {
  return file.includes('/') ? existsSync(file) : isOnPath(file);
}

function describe<Of>({ name, level, clause, rule }: Check<Of>): object {
  return { name, level, clause, rule };
}

function listed<Of>({ name, level, clause, rule }: Check<Of>): string {
  return `${name}  (${level}; ${citation(clause)})\n    ${rule}\n`;
}

function asJson(value: unknown): string {
  return `${JSON.stringify(value, undefined, 2)}\n`;
}
