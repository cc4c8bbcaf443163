import { isatty } from 'node:tty';
import type { Command } from 'commander';
import { isAccessible } from '../../common/path-errors.js';
import { formatAddress, OptionError } from '../../index.js';
import { needsKey } from '../../cluster/endpoint/security.js';
import { levelFrom } from '../../common/log.js';
import { standardError } from '../../common/output.js';
import {
  createDirectories,
  findDirectories,
  planNodes,
  requireEmpty,
  type LayoutOptions,
  type NodePlan,
} from '../cluster/cluster-layout.js';
import { ClusterBar } from '../cluster/cluster-bar.js';
import { requireFreePorts } from '../cluster/cluster-ports.js';
import { blockedLines } from '../cluster/cluster-remedies.js';
import { deleteDirectories } from '../cluster/cluster-reset.js';
import { Cluster, type ClusterOptions } from '../cluster/cluster-run.js';
import { stopWait_ms } from '../cluster/supervised.js';
import { Exit } from '../terminal/failure.js';
import { ownCredentials } from '../../keys/credentials.js';
import { makeKeyFile, readKeyring } from '../../keys/key-file.js';
import { commandOf } from '../../app/runtime/runner/app-program.js';
import { checkCommand } from '../../process/app-command.js';
import { list } from '../../common/english-list.js';
import { CLUSTER_FLAGS } from '../arguments/common-flags.js';
import { checkRequirements } from '../arguments/flag.js';
import { addNodeFlags, nodeArguments, type NodeFlags } from '../arguments/node-flags.js';
import { checkKeepFlags, frontsOf, whyKeepIsRefused, type KeepFlags } from '../arguments/keep-flags.js';
import { refuseUnsafe } from '../../options/unsafe-settings.js';
import { print } from '../terminal/print.js';
import { onStopSignals, ignoreOtherSignals } from '../terminal/signals.js';
import { canDraw, columnsOfTerminal } from '../terminal/terminal.js';
import { ProgramWatch } from './watch/program-watch.js';
import { WatchLoop } from './watch/watch-loop.js';

interface ClusterFlags extends NodeFlags, KeepFlags, LayoutOptions {
  readonly restart?: true;
  readonly watch?: true;
  readonly reset?: true;
  readonly logFormat?: 'pretty' | 'json';
}

const EXAMPLES = `
Examples:
  paxosd cluster --app kvapp
  paxosd --app ./kvapp          (with --app, the word "cluster" is optional)
  paxosd cluster --watch --app "python3 bank.py"
  paxosd cluster --nodes 5 --base-port 7101 --data-dir data5 --app "python3 kvapp.py" --restart
  paxosd cluster --nodes 1 --base-port 7201 --data-dir single

Node i listens on 127.0.0.1:(base port + i) for TCP and UDP, and by default 1000 ports higher for HTTP. It stores its data
in DIR/node-PORT. The first run creates the directories; the same command later restarts the same cluster. With --keep,
the nodes take turns in one directory, whose existing files are imported. Ctrl-C stops all nodes.
With --watch, a new cluster has one node by default, and each edit restarts it with its data. A version that cannot load a snapshot executes the logged requests
again, and its results replace the earlier ones. --reset deletes the nodes' directories once, and no file outside them.
Exit codes: 0 all nodes stopped, 1 a node could not start, failed or was killed (unless Ctrl-C followed), 2 usage error,
3 this command cannot run until the reported problem is fixed.`;

/** `paxosd cluster`: runs a local cluster. */
export function addCluster(program: Command): void {
  const command = program
    .command('cluster')
    .summary('run a local cluster')
    .description(
      'Run a cluster on this machine until Ctrl-C, creating it if necessary. Each node is a child process.',
    );
  addNodeFlags(command, 'cluster')
    .addHelpText('after', EXAMPLES)
    .action(async (flags: ClusterFlags) => {
      const has_default_size = command.getOptionValueSource('nodes') === 'default';
      const nodes = flags.watch && has_default_size ? nodesToWatch(flags) : flags.nodes;
      process.exit(
        await runCluster({ ...flags, nodes }, command.getOptionValueSource('dataDir') === 'default'),
      );
    });
}

/** One node restarts fastest, and needs no other node's files. A larger cluster that exists keeps its size. */
function nodesToWatch(flags: ClusterFlags): number {
  const [, second] = planNodes(flags);
  return second !== undefined && isAccessible(second.directory) ? flags.nodes : 1;
}

/** Checks the directories and the ports without modifying anything. Returns whether the cluster exists. */
async function checkLayout(
  dataDir: string,
  plans: readonly NodePlan[],
  is_default: boolean,
): Promise<boolean> {
  const exists = await findDirectories(dataDir, plans);
  if (!exists && is_default) await requireEmpty(dataDir);
  // In a named directory, the nodes report their own ports: a member that was replaced at the same address
  // exits before it listens, and the others must still start.
  if (!exists || is_default) await requireFreePorts(plans, !exists);
  return exists;
}

/** Resolves to whether there was any data. It stays if the cluster is running, or its application is missing. */
async function reset({ dataDir, app }: ClusterFlags, plans: readonly NodePlan[]): Promise<boolean> {
  await requireFreePorts(plans, false);
  const checked = app === undefined ? undefined : await checkCommand(commandOf(app));
  if (checked?.ok === false) throw new OptionError(checked.text);
  const deleted = await deleteDirectories(dataDir, plans);
  if (deleted.length > 0) print(`Deleted ${list(deleted)}.\n`);
  return deleted.length > 0;
}

async function ensureKey(key: string, plans: readonly NodePlan[]): Promise<void> {
  if (isAccessible(key)) return;
  if (plans.some(({ directory }) => needsKey(directory))) {
    throw new OptionError(
      `--key: ${key} does not exist, but these nodes already use a key; specify the existing key file`,
    );
  }
  await makeKeyFile(key);
  print(`Created the cluster key: ${key}\n`);
}

function clusterOptions(flags: ClusterFlags, plans: readonly NodePlan[]): ClusterOptions {
  const bar = new ClusterBar(standardError, columnsOfTerminal);
  const announce = (line: string): void => bar.aside(() => print(`${line}\n`));
  const format = flags.logFormat ?? (isatty(2) ? 'pretty' : 'json');
  return {
    plans,
    argsOf: (plan) => startArguments(plan, plans.indexOf(plan), flags),
    stop_wait_ms: stopWait_ms(flags),
    extra_args: ['--log-format', format, ...(canDraw() ? ['--report-progress'] : [])],
    endpoints: { app: flags.app, fronts: plans.flatMap((_, i) => frontsOf(flags, i).slice(0, 1)) },
    restart: flags.restart === true,
    onLogLine: (line) => standardError.write(`${line}\n`),
    onProgress: ({ address }, progress) => bar.set(address.port, progress),
    onBlocked: (blockage) => announce(blockedLines(blockage, process.argv.slice(2)).join('\n')),
    announce,
  };
}

async function watchLoop(
  { key }: ClusterFlags,
  program: ProgramWatch,
  cluster: ClusterOptions,
  is_new: boolean,
): Promise<WatchLoop> {
  const credentials = key === undefined ? undefined : ownCredentials(await readKeyring(key), 'operate');
  cluster.announce(
    'Each edit of the application restarts the cluster with its data. To start without that, add --reset.',
  );
  return new WatchLoop({ program, cluster, credentials, is_new });
}

async function runCluster(flags: ClusterFlags, has_default_directory: boolean): Promise<Exit> {
  levelFrom(process.env); // refuses a wrong LOG_LEVEL once, before every node does
  checkRequirements(CLUSTER_FLAGS, flags);
  checkKeepFlags(flags);
  refuseUnsafe(whyKeepIsRefused(flags));
  const plans = planNodes(flags);
  const program = flags.watch && flags.app !== undefined ? await ProgramWatch.open(flags.app) : undefined;
  const was_reset = flags.reset === true && (await reset(flags, plans));
  const exists = await checkLayout(flags.dataDir, plans, has_default_directory && !was_reset);
  if (flags.key !== undefined) await ensureKey(flags.key, plans);
  if (!exists) await createDirectories(plans);
  const options = clusterOptions(flags, plans);
  const { announce } = options;
  announce(
    `${exists ? 'Found' : 'Created'} the data ` +
      `${plans.length === 1 ? 'directory of 1 node' : `directories of ${plans.length} nodes`} ` +
      `in ${flags.dataDir}.`,
  );
  const cluster =
    program === undefined ? new Cluster(options) : await watchLoop(flags, program, options, !exists);
  ignoreOtherSignals(announce);
  onStopSignals(
    (signal) => {
      announce(`${signal}: stopping all nodes.`);
      cluster.stop();
    },
    () => {
      cluster.kill();
      process.exit(Exit.Failed);
    },
  );
  return cluster.run();
}

function startArguments({ directory, http }: NodePlan, index: number, flags: ClusterFlags): string[] {
  const status = ['--data-dir', directory, '--http', formatAddress(http)];
  // HTTP requests are safe to enable, since all ports are on loopback. With --keep the log accepts none.
  const mode = flags.keep === undefined ? '--http-requests' : '--keep-shared';
  return [...status, mode, ...nodeArguments(flags, index)];
}
