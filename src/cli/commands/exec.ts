import { spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { join, resolve } from 'node:path';
import { isatty } from 'node:tty';
import { Option, type Command } from 'commander';
import { describeError, hasCode } from '../../common/errors.js';
import { isAccessible } from '../../common/path-errors.js';
import { parseAddress } from '../../index.js';
import {
  openSocketPath,
  receive,
  runRequest,
  send,
  type ExecResponse,
  type NotPrimary,
} from '../../keep/exec/protocol.js';
import { readCredentials } from '../../keys/credentials.js';
import { standardError } from '../../common/output.js';
import { MAX_SWITCHOVER_MS } from '../../cluster/program/node/switchover.js';
import { defaultToOnlyConfig } from '../config/default-config.js';
import { asTyped, commandLine, ownCommand } from '../terminal/shell.js';
import { onStopSignals } from '../terminal/signals.js';
import { requestMembers } from './members-request.js';
import { IS_SELF_CONTAINED, SHELL_PATH, utility } from '../../common/utilities.js';

/** These are unlikely exit codes of a command. Docker and ssh use them in the same way. */
const NOT_RUN = 125;
const OUTCOME_UNKNOWN = 255;

const EXAMPLES = `
Examples:
  paxosd exec --data-dir data -- python3 manage.py migrate
  paxosd exec --data-dir data -- sqlite3 notes/data.db             an interactive shell
  paxosd exec --data-dir data --move -- ntfy user add bob          on a replica, switch over to it first
  paxosd exec --data-dir data --user git -- gitea admin user list  as the user to which the program switches

The command gets the node's user, the program's environment and working directory, and its pid in MAINPID. Run this as
that user or as root.
Exit codes: the command's own, once its writes are replicated; ${NOT_RUN} it was not run; ${OUTCOME_UNKNOWN} it was aborted, and some of its
writes may be lost.`;

interface ExecFlags {
  readonly dataDir: string;
  readonly config?: string;
  readonly ifPrimary?: true;
  readonly move?: true;
  readonly tty: boolean;
  readonly user?: string;
}

/** An exit code, with a message unless it is the command's own. */
interface Outcome {
  readonly type: 'outcome';
  readonly code: number;
  readonly text?: string;
}

const notRun = (text: string): Outcome => ({
  type: 'outcome',
  code: NOT_RUN,
  text: `the command was not run: ${text}`,
});

const aborted = (cause: string): Outcome => ({
  type: 'outcome',
  code: OUTCOME_UNKNOWN,
  text: `the command was aborted: ${cause}. Its last writes may or may not be replicated; check the data before you repeat it`,
});

export function addExec(program: Command): void {
  const exec = program
    .command('exec')
    .summary("run a command on the program's live data")
    .description(
      'Run a migration or an administrative command on the primary, ' +
        'and wait until its writes are replicated. It runs only on this machine.',
    )
    .argument('<command...>', 'the command and its arguments, after --')
    .requiredOption('--data-dir <dir>', 'data directory of the node on this machine')
    .option('--move', 'if this node is a replica, switch over to it first')
    .addOption(
      new Option('--if-primary', 'if this node is a replica, do nothing and succeed').conflicts('move'),
    )
    .option(
      '--user <user[:group]>',
      "run the command as this user, by name or number (default: the node's user)",
    )
    .option('--no-tty', 'do not give the command a terminal, even if this command has one')
    .addHelpText('after', EXAMPLES);
  defaultToOnlyConfig(exec, 'PAXOSD_DATA_DIR', () => exec.getOptionValue('dataDir') === undefined);
  exec.action(async (words: readonly string[], flags: ExecFlags) => {
    const { code, text } = await execute(words, flags);
    if (text !== undefined) standardError.write(`paxosd: ${text}\n`);
    // Standard input may still be open.
    process.exit(code);
  });
}

async function execute(words: readonly string[], flags: ExecFlags): Promise<Outcome> {
  const first = await runOnNode(words, flags);
  if (first.type === 'outcome') return first;
  if (flags.ifPrimary) return { type: 'outcome', code: 0, text: 'this node is a replica; nothing to do' };
  if (flags.move !== true) return notRun(replicaAdvice(first, words, flags, flags.tty && isatty(0)));
  standardError.write(`paxosd: switching over from ${first.primary} to ${first.self}\n`);
  const primary = parseAddress(first.primary, 'the primary');
  const moved = await requestMembers(
    primary,
    `move-program ${first.self}`,
    MAX_SWITCHOVER_MS,
    first.client_file ? await readCredentials(first.client_file) : undefined,
  );
  if (!moved.ok) return notRun(`the switchover failed: ${asTyped(moved.error, undefined)}`);
  const second = await runOnNode(words, flags);
  return second.type === 'outcome' ? second : notRun(`the program has moved on to ${second.primary}`);
}

/** Returns the commands with which the user reaches the primary. Nodes execute nothing for each other. */
export function replicaAdvice(
  { self, primary }: Pick<NotPrimary, 'self' | 'primary'>,
  words: readonly string[],
  { config, dataDir, user }: Pick<ExecFlags, 'config' | 'dataDir' | 'user'>,
  has_terminal: boolean,
): string {
  const options = [
    ...(config === undefined ? ['--data-dir', resolve(dataDir)] : ['--config', resolve(config)]),
    ...(user === undefined ? [] : ['--user', user]),
  ];
  const here = commandLine([...ownCommand(), 'exec', ...options, '--move', '--', ...words]);
  const [own_host, host = ''] = [self, primary].map((text) => parseAddress(text, 'a member').address);
  const start = `this node is a replica. Run it on the primary, ${primary}`;
  if (host === own_host) return `${start}, or switch over to this node:\n  ${here}`;
  // The remote shell parses the command once more.
  const remote = commandLine(['paxosd', 'exec', ...options, '--', ...words]);
  const there = commandLine(['ssh', ...(has_terminal ? ['-t'] : []), `root@${host}`, remote]);
  return `${start}:\n  ${there}\nOr switch over to this node, which disconnects the clients:\n  ${here}`;
}

/** After a signal, such as that of s6 at a switchover, `script` prints this, kills the command and exits with 0. */
const SCRIPT_TERMINATED = /Session terminated/;

async function runOnNode(
  words: readonly string[],
  { dataDir, tty, user }: ExecFlags,
): Promise<Outcome | NotPrimary> {
  const socket = await connectTo(dataDir).catch((error: unknown) => whyUnreachable(dataDir, error));
  if (typeof socket === 'string') return notRun(socket);
  const in_terminal = tty ? withTerminal(words) : undefined;
  send(socket, runRequest(in_terminal ?? words, user));
  // The command's own errors go to the terminal.
  let script_errors = '';
  try {
    for await (const response of receive<ExecResponse>(socket)) {
      if (response.type === 'started') forwardInput(socket, in_terminal !== undefined);
      if (in_terminal !== undefined && response.type === 'stderr') {
        script_errors += Buffer.from(response.data, 'base64').toString();
      }
      if (response.type === 'exit' && response.code === 0 && SCRIPT_TERMINATED.test(script_errors)) {
        return aborted('a signal has ended its terminal');
      }
      const outcome = await handle(response);
      if (outcome !== undefined) return outcome;
    }
    return aborted('the node has stopped');
  } catch (error) {
    return aborted(describeError(error));
  } finally {
    if (in_terminal !== undefined) process.stdin.setRawMode(false);
  }
}

async function handle(response: ExecResponse): Promise<Outcome | NotPrimary | undefined> {
  switch (response.type) {
    case 'replica':
      return response;
    case 'refused':
      return notRun(response.text);
    case 'aborted':
      return aborted('this node is no longer the primary');
    case 'exit':
      return { type: 'outcome', code: response.code };
    case 'waiting':
      standardError.write(`paxosd: waiting: ${response.text}\n`);
      return undefined;
    case 'started':
    case 'input-taken':
      process.stdin.resume();
      return undefined;
    case 'stdout':
    case 'stderr':
      return new Promise((done) =>
        process[response.type].write(Buffer.from(response.data, 'base64'), (error) =>
          done(error ? aborted(`cannot write its output (${describeError(error)})`) : undefined),
        ),
      );
  }
}

async function connectTo(data_dir: string): Promise<Socket> {
  const { path, close } = openSocketPath(data_dir);
  const socket = connect(path).on('error', () => undefined);
  await once(socket, 'connect').finally(close);
  return socket;
}

function whyUnreachable(data_dir: string, error: unknown): string {
  if (hasCode(error, 'EACCES')) return `no access to ${data_dir}. Run this as the node's user or as root`;
  if (!isAccessible(join(data_dir, 'identity.json'))) {
    return `${data_dir} is not a data directory. Use the --data-dir of the node on this machine`;
  }
  if (hasCode(error, 'ENOENT') || hasCode(error, 'ECONNREFUSED')) {
    return `no node is running a program from ${data_dir}. Start the node with --run, --keep and --front`;
  }
  return `cannot connect to the node of ${data_dir}: ${describeError(error)}`;
}

/** Forwards standard input and termination signals. A second signal abandons the command, which kills it. */
function forwardInput(socket: Socket, is_raw: boolean): void {
  const { stdin, stdout, stderr } = process;
  // `handle` reports a failed write.
  for (const stream of [stdout, stderr]) stream.on('error', () => undefined);
  if (is_raw) stdin.setRawMode(true);
  stdin.on('data', (data: Buffer) => {
    stdin.pause();
    send(socket, { type: 'input', data: data.toString('base64') });
  });
  stdin.on('end', () => send(socket, { type: 'input-end' }));
  // The command would take a normal end for complete input. The node ends it when the connection closes.
  stdin.on('error', (error) => {
    // `nohup` replaces a terminal with a descriptor that is not open for reading, which means no input.
    if (hasCode(error, 'EBADF')) send(socket, { type: 'input-end' });
    else socket.destroy(new Error(`cannot read its input (${describeError(error)})`));
  });
  onStopSignals(
    (signal) => send(socket, { type: 'interrupt', signal: signal === 'SIGINT' ? signal : 'SIGTERM' }),
    () => process.exit(OUTCOME_UNKNOWN),
  );
}

/**
 * Wraps the command in a pseudo-terminal, which password prompts require. Node.js cannot create one. Returns
 * undefined without a terminal, or without the `script` of util-linux; that of BusyBox loses the exit code.
 */
function withTerminal(words: readonly string[]): string[] | undefined {
  if (!isatty(0) || !isatty(1)) return undefined;
  // The primary runs the result, and may lack the directories in this user's PATH.
  const locate = (name: 'env' | 'script' | 'stty'): string => utility(name, SHELL_PATH);
  const version = spawnSync(locate('script'), ['--version'], { encoding: 'utf8' });
  if (version.status !== 0 || !version.stdout.includes('util-linux')) return undefined;
  const { rows, columns } = process.stdout;
  // The bundled `script` runs without some of the program's variables (packaging/system/isolate.sh).
  const exec = IS_SELF_CONTAINED ? 'exec_restored' : 'exec';
  // The terminal of `docker exec --tty` has no size if the caller has none, and BusyBox's stty rejects 0.
  const resize = rows > 0 && columns > 0 ? `${locate('stty')} rows ${rows} cols ${columns}; ` : '';
  const line = `${resize}${exec} ${commandLine(words)}`;
  return [
    locate('env'),
    'SHELL=/bin/sh',
    `TERM=${process.env['TERM'] ?? 'dumb'}`,
    locate('script'),
    '-qefc',
    line,
    '/dev/null',
  ];
}
