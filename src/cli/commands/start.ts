import type { Command } from 'commander';
import {
  createAgent,
  createLogger,
  logThrough,
  OptionError,
  type Agent,
  type AgentOptions,
  type Log,
} from '../../index.js';
import { readIdentity } from '../../journal/identity.js';
import { commandOptions } from '../../keep/program/process/supervisor.js';
import { checkCommand } from '../../process/app-command.js';
import { commandOf } from '../../app/runtime/runner/app-program.js';
import { parseCalls } from '../../app/calls/programs.js';
import { refuseUnsafe, unsafeOptions, whyExposed } from '../../options/unsafe-settings.js';
import { checkOptions } from '../../server/check-options.js';
import { exposedSecrets } from '../../server/secret-files.js';
import { levelFrom } from '../../common/log.js';
import { standardError } from '../../common/output.js';
import { Exit, exitCodeOf } from '../terminal/failure.js';
import { configureHeap } from '../../common/heap.js';
import { backupDirectories, backupOptions, type BackupFlags } from '../arguments/backup-flags.js';
import { addNodeFlags, agentOptionsFrom, type NodeFlags } from '../arguments/node-flags.js';
import {
  checkKeepFlags,
  replicaOptions,
  whyDataIsRefused,
  whyKeepIsRefused,
  type KeepFlags,
} from '../arguments/keep-flags.js';
import { whyModeIsMissing } from '../arguments/proxy-flags.js';
import { barOn, throttled, linesIn, ProgressWatch, type Display } from '../terminal/progress.js';
import {
  exitOnUncaught,
  logWarnings,
  onStopSignals,
  ignoreOtherSignals,
  ignoreFileSizeSignal,
} from '../terminal/signals.js';
import { serviceManager } from '../terminal/service-manager.js';
import { recovery, taskOf } from '../terminal/task.js';
import { canDraw, columnsOfTerminal } from '../terminal/terminal.js';
import {
  onClusterGone,
  reportLog,
  reportToCluster,
  reportVersion,
  stopWait_ms,
} from '../cluster/supervised.js';
import type { OTHER_START_FLAGS, START_FLAGS } from '../arguments/common-flags.js';
import type { FlagValues } from '../arguments/flag.js';
import { autoInit, checkAutoInit } from './auto-init.js';
import { joinCluster } from './join.js';
import { withOwnFronts } from './own-address.js';
import { prepareBackup, protectCredentials, whyBackupIsForgotten } from './start-backup.js';
import { sharedStartFlags } from './start-line.js';
import type { MembershipFlags } from '../arguments/membership-flags.js';
import { nodeOptions } from '../config/config-flag.js';
import { consumeVariables } from '../config/environment.js';
import { programManagerFrom } from './start-program.js';
import { takeProgramCommand } from './start-command.js';

export type StartFlags = FlagValues<typeof START_FLAGS & typeof OTHER_START_FLAGS> &
  NodeFlags &
  KeepFlags &
  BackupFlags &
  MembershipFlags & { readonly dataDir: string };

const EXAMPLES = `
Examples:
  paxosd start --data-dir data/7001 --app kvapp
  paxosd start --data-dir data/7001 --app "python3 kvapp.py" --http 127.0.0.1:8001
  paxosd start --data-dir data --join 10.0.0.1:7001 --key cluster.key --app kvapp
  paxosd start --config /etc/paxosd/notes.yaml
  LOG_LEVEL=debug paxosd start --data-dir data/7001      trace every entry from request to response

With PAXOSD_DATA_DIR in place of --data-dir, every flag can be an environment variable.
LOG_LEVEL is one of trace, debug, info (default), warn, error, fatal, silent; the log goes to standard error.
SIGINT or SIGTERM stops the node gracefully; a second signal stops it immediately.
Exit codes: 0 stopped, 1 failed (a restart may help), 2 usage error, 3 cannot start until the reported problem is fixed.`;

/** `paxosd start`: runs a node until it is stopped. */
export function addStart(program: Command): Command {
  const command = program
    .command('start')
    .summary('run a node')
    .description(
      'Run a node from a data directory created by "paxosd init", or add a new node to a cluster with --join.',
    )
    .argument('[command...]', 'the program and its arguments, after --; the same as --run');
  return addNodeFlags(command, 'start')
    .addHelpText('after', EXAMPLES)
    .action(async (_: readonly string[], flags: StartFlags) => {
      const start_flags = sharedStartFlags(command, takeProgramCommand(command));
      const variable_warnings = consumeVariables(command, nodeOptions(program));
      process.exit(await start(flags, start_flags, variable_warnings));
    });
}

/**
 * Validates the flags and converts them to library options. `config check` calls this too, so it must accept
 * flags whose files, programs or ports are unavailable on this machine.
 */
export async function startOptions(flags: StartFlags): Promise<AgentOptions> {
  const { dataDir: data_dir } = flags;
  checkKeepFlags(flags);
  checkAutoInit(flags);
  // The node itself reports a missing or damaged identity.
  const identity = await readIdentity(data_dir).catch(() => undefined);
  const awaits_voter = identity?.awaits_voter === true && flags.serveAlone !== true;
  const options = { ...agentOptionsFrom(flags), ...backupOptions(flags, data_dir), awaits_voter, data_dir };
  if (flags.restoreIfEmpty && flags.join !== undefined) {
    throw new OptionError(
      '--restore-if-empty: cannot be combined with --join, because it restores a single-node cluster',
    );
  }
  // This precedes a join, because a member that is added but cannot start blocks other membership changes.
  const own_addresses = flags.listen === undefined ? [flags.address, ...(flags.join ?? [])] : [flags.listen];
  refuseUnsafe(
    whyExposed(options, ...own_addresses),
    ...unsafeOptions(options),
    ...(await exposedSecrets(options)),
    whyModeIsMissing(flags),
    await whyBackupIsForgotten(options),
    whyKeepIsRefused(flags),
    whyDataIsRefused(data_dir),
  );
  checkOptions(options);
  const managed = {
    '--run': flags.run,
    '--pre-start': flags.preStart,
    '--health-command': flags.healthCommand,
  };
  for (const command of [
    ...(flags.app === undefined ? [] : [commandOf(flags.app)]),
    ...Object.entries(managed).flatMap(([flag, text]) =>
      text === undefined ? [] : commandOptions(text, flag),
    ),
    ...parseCalls(options).flatMap((call) => ('command' in call ? call.command : [])),
  ]) {
    const checked = await checkCommand(command);
    if (!checked.ok && !checked.is_missing) throw new OptionError(checked.text);
  }
  return options;
}

/** Runs the node and resolves with its exit code. */
async function start(
  flags: StartFlags,
  start_flags: readonly string[] | undefined,
  variable_warnings: readonly string[],
): Promise<Exit> {
  const options = await startOptions(flags);
  const { data_dir, backup } = options;
  configureHeap(flags.witness ? 'witness' : flags.keep === undefined ? 'app' : 'program');
  const { logFormat: format } = flags;
  const logger = createLogger(levelFrom(process.env), format && format === 'pretty');
  const running: { agent?: Agent } = {};
  exitOnUncaught(logger, (why) => running.agent?.record(why));
  logWarnings(logger);
  ignoreFileSizeSignal();
  const log = flags.reportLog ? reportLog : logThrough(logger);
  for (const text of variable_warnings) log('warn', 'unknown-variable', text);
  const manager = flags.supervised ? undefined : serviceManager(log);
  const progress = new ProgressWatch(displayFor(flags, log));
  protectCredentials([backup?.url, flags.tiebreaker], log);
  const agent = createAgent({
    ...options,
    ...replicaOptions(flags, data_dir),
    start_flags,
    log,
    log_debug: logger.isLevelEnabled('debug'),
    onRecovery: (done_bytes, total_bytes) => progress.update(recovery(done_bytes, total_bytes)),
  });
  running.agent = agent;
  const program = programManagerFrom(await withOwnFronts(flags), data_dir, backupDirectories(flags), log);
  const ended = endOf(agent);
  if (process.pid === 1 && flags.app !== undefined) {
    log(
      'warn',
      'first-process',
      'running as PID 1: orphaned processes of the application are not reaped; use "docker run --init"',
    );
  }
  const stop = stopper(agent, log, progress);
  ignoreOtherSignals((text) => log('info', 'signal', text));
  onStopSignals(
    (signal) => {
      manager?.stops();
      stop.because(`${signal}: stopping`);
    },
    () => process.exit(Exit.Failed),
  );
  if (flags.supervised) {
    agent.on('leader', (leader) => reportToCluster({ report: 'leader', leader: leader ?? null }));
    onClusterGone(() => stop.because('the cluster command exited: stopping'), stopWait_ms(flags));
  }
  await prepareBackup(flags, backup, log);
  await autoInit(flags, backup?.url, log);
  await joinCluster(flags, log);
  await program?.open();
  await agent.start().finally(() => progress.end());
  if (agent.keepers !== undefined) await program?.begin(agent.keepers);
  stop.started();
  manager?.started();
  progress.follow(() => taskOf(agent.catch_up));
  if (flags.supervised && flags.app !== undefined) reportVersion(agent, flags.reportLog === true);
  if (flags.supervised) reportToCluster({ report: 'started' });
  return ended;
}

/** Selects the progress display: a terminal bar, log lines, or reports to the parent. */
function displayFor({ reportProgress }: StartFlags, log: Log): Display {
  if (reportProgress !== true) return canDraw() ? barOn(standardError, columnsOfTerminal) : linesIn(log);
  return throttled({
    show: (progress) => reportToCluster({ report: 'progress', progress }),
    end: () => reportToCluster({ report: 'progress', progress: null }),
  });
}

function endOf(agent: Agent): Promise<Exit> {
  return new Promise((resolve) => {
    agent.once('stopped', () => resolve(Exit.Ok));
    agent.once('failed', (error) => resolve(exitCodeOf(error)));
  });
}

/**
 * Stops a running agent gracefully. During recovery the agent has sent nothing yet, so the process just
 * exits.
 */
function stopper(
  agent: Agent,
  log: Log,
  progress: ProgressWatch,
): { because(reason: string): void; started(): void } {
  let running = false;
  return {
    because: (reason) => {
      progress.stop();
      log('info', 'stop', reason);
      if (!running) process.exit(Exit.Ok);
      void agent.stop();
    },
    started: () => (running = true),
  };
}
