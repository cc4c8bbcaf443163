/** `paxosd drill`: connects the procedure in `drill.ts` to the nodes, the user's commands and the terminal. */
import { randomBytes } from 'node:crypto';
import { setTimeout as pause } from 'node:timers/promises';
import type { Command } from 'commander';
import { standardError } from '../../common/output.js';
import { describeError } from '../../common/errors.js';
import { OptionError, type Address } from '../../index.js';
import { readCredentials } from '../../keys/credentials.js';
import { addAs, timeoutFlag, type AsFlag } from '../arguments/as.js';
import { targetOf } from '../arguments/values.js';
import { SWITCHOVER_TIMEOUT_MS } from '../commands/move-program.js';
import { paragraph } from '../terminal/columns.js';
import { print } from '../terminal/print.js';
import { isYes, Prompt } from '../terminal/prompt.js';
import { asTyped } from '../terminal/shell.js';
import { onStopSignals } from '../terminal/signals.js';
import { ClusterClient } from './cluster-client.js';
import { CommandProbe } from './command-probe.js';
import { Drill } from './drill.js';
import { ask, ManualProbe } from './manual-probe.js';
import { EXIT_CODES, resultText, type DrillResult } from './result.js';

const EXAMPLES = `
Examples:
  paxosd drill --config notes     ask you to create data, and later to look for it
  paxosd drill --config notes --yes \\
    --write 'curl -sf -d text=$PAXOSD_DRILL_ID http://$PAXOSD_DRILL_ADDRESS/' \\
    --check 'curl -sf http://$PAXOSD_DRILL_ADDRESS/ | grep -q $PAXOSD_DRILL_ID'

Both commands run in /bin/sh. $PAXOSD_DRILL_ID is a new alphanumeric word for each write, and $PAXOSD_DRILL_ADDRESS is the
host:port of the node's first proxy port. Each crash is real (SIGKILL): a program that saves late loses its clients' data too.
The drill needs a healthy cluster and the authority of move-program. It stops at the first failure, and ends on the original primary.
Exit codes: 0 everything survived, 1 data or the service did not, 2 the drill could not test.`;

interface DrillFlags extends AsFlag {
  readonly write?: string;
  readonly check?: string;
  readonly yes?: true;
  readonly json?: true;
  readonly ask?: readonly Address[];
  readonly timeoutMs: number;
}

export function addDrill(program: Command): void {
  const drill = program
    .command('drill')
    .summary('crash the program, and verify that its data survives on each member')
    .description(
      'Test a deployment (--run). For each member: write, kill the program at once, fail over to that member, ' +
        'and check every write so far.',
    )
    .option(
      '--write <command>',
      'shell command that stores $PAXOSD_DRILL_ID, and exits with 0 once that is acknowledged',
    )
    .option('--check <command>', 'shell command that exits with 0 only if it finds $PAXOSD_DRILL_ID')
    .option('--yes', 'crash the program without asking')
    .option('--json', 'print the result as JSON')
    .option('--ask <host:port>', 'client address of a node with a proxy (default: 7001)', targetOf('--ask'))
    .addOption(timeoutFlag('time limit of each command and each failover', SWITCHOVER_TIMEOUT_MS));
  addAs(drill.addHelpText('after', EXAMPLES)).action(async (flags: DrillFlags) => {
    const result = await runDrill(flags);
    const shown = { ...result, reason: result.reason && asTyped(result.reason, flags.as) };
    print(flags.json ? `${JSON.stringify(shown, undefined, 2)}\n` : `\n${resultText(shown)}`);
    process.exitCode = EXIT_CODES[result.result];
  });
}

async function runDrill(flags: DrillFlags): Promise<DrillResult> {
  const { yes, timeoutMs: timeout_ms } = flags;
  const commands = commandsOf(flags);
  // Any other error would exit with 1, which reports a loss.
  const credentials = await readCredentials(flags.as).catch((error: unknown) => {
    throw new OptionError(describeError(error));
  });
  const prompt = commands !== undefined && yes ? undefined : openPrompt(commands !== undefined);
  const interruption = watchSignals();
  const askUser = (question: string): Promise<string> =>
    prompt === undefined ? Promise.resolve('') : ask(prompt, question, interruption);
  const drill = new Drill({
    cluster: new ClusterClient(flags.ask?.at(-1), credentials, timeout_ms),
    probe: commands ? new CommandProbe({ ...commands, timeout_ms, interruption }) : new ManualProbe(askUser),
    confirm: async (crashes) => {
      showProgress(warningText(crashes));
      return yes === true || isYes(await askUser('Start the drill? [y/N]'));
    },
    onProgress: showProgress,
    newId: () => `drill${randomBytes(4).toString('hex')}`,
    timeout_ms,
    interruption,
    now_ms: () => performance.now(),
    pause,
  });
  const result = await drill.run();
  prompt?.close();
  return result;
}

function commandsOf({ write, check }: DrillFlags): { write: string; check: string } | undefined {
  if (write === undefined && check === undefined) return undefined;
  if (!write?.trim() || !check?.trim()) {
    throw new OptionError('--write and --check each need a command. Omit both to test by hand');
  }
  return { write, check };
}

function openPrompt(has_commands: boolean): Prompt {
  const prompt = Prompt.open();
  if (prompt !== undefined) return prompt;
  throw new OptionError(
    has_commands
      ? 'there is no terminal to confirm the drill, which crashes the program. Add --yes to run it'
      : 'there is no terminal at which to ask for test data. Add --write, --check and --yes',
  );
}

/** After a second signal, the nodes still complete a failover in progress. */
function watchSignals(): AbortSignal {
  const controller = new AbortController();
  onStopSignals(
    () => {
      showProgress('Interrupted. Ending the drill; a second interrupt leaves the program where it is.');
      controller.abort();
    },
    () => process.exit(EXIT_CODES.untested),
  );
  return controller.signal;
}

function warningText(crashes: number): string {
  return (
    `The drill kills the program with SIGKILL ${crashes === 1 ? 'once' : `${crashes} times`}. Each crash is real: it ` +
    'interrupts all clients, and a program that saves late loses their recent data too. Back up data that matters first.'
  );
}

/** Progress goes to standard error, so that standard output has only the result. */
function showProgress(text: string): void {
  standardError.write(paragraph(text));
}
