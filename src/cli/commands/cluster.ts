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
import { Cluster } from '../cluster/cluster-run.js';
import { stopWait_ms } from '../cluster/supervised.js';
import { Exit } from '../terminal/failure.js';
import { makeKeyFile } from '../../keys/key-file.js';
import { addNodeFlags, nodeArguments, type NodeFlags } from '../arguments/node-flags.js';
import { checkKeepFlags, frontsOf, whyKeepIsRefused, type KeepFlags } from '../arguments/keep-flags.js';
import { refuseUnsafe } from '../../options/unsafe-settings.js';
import { print } from '../terminal/print.js';
import { onStopSignals, ignoreOtherSignals } from '../terminal/signals.js';
import { canDraw, columnsOfTerminal } from '../terminal/terminal.js';

interface ClusterFlags extends NodeFlags, KeepFlags, LayoutOptions {
  readonly restart?: true;
  readonly logFormat?: 'pretty' | 'json';
}

const EXAMPLES = `
Examples:
  paxosd cluster --app kvapp
  paxosd --app ./kvapp          (with --app, the word "cluster" is optional)
  paxosd cluster --nodes 5 --base-port 7101 --data-dir data5 --app "python3 kvapp.py" --restart
  paxosd cluster --nodes 1 --base-port 7201 --data-dir single

Node i listens on 127.0.0.1:(base port + i) for TCP and UDP, and by default 1000 ports higher for HTTP. It stores its data
in DIR/node-PORT. The first run creates the directories; the same command later restarts the same cluster. With --keep,
the nodes take turns in one directory, whose existing files are imported. Ctrl-C stops all nodes.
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
      process.exit(await runCluster(flags, command.getOptionValueSource('dataDir') === 'default'));
    });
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

async function runCluster(flags: ClusterFlags, has_default_directory: boolean): Promise<Exit> {
  levelFrom(process.env); // refuses a wrong LOG_LEVEL once, before every node does
  checkKeepFlags(flags);
  refuseUnsafe(whyKeepIsRefused(flags));
  const plans = planNodes(flags);
  const exists = await checkLayout(flags.dataDir, plans, has_default_directory);
  if (flags.key !== undefined && !isAccessible(flags.key)) {
    if (plans.some(({ directory }) => needsKey(directory))) {
      throw new OptionError(
        `--key: ${flags.key} does not exist, but these nodes already use a key; specify the existing key file`,
      );
    }
    await makeKeyFile(flags.key);
    print(`Created the cluster key: ${flags.key}\n`);
  }
  const bar = new ClusterBar(standardError, columnsOfTerminal);
  const announce = (line: string): void => bar.aside(() => print(`${line}\n`));
  if (!exists) await createDirectories(plans);
  announce(
    `${exists ? 'Found' : 'Created'} the data ` +
      `${plans.length === 1 ? 'directory of 1 node' : `directories of ${plans.length} nodes`} ` +
      `in ${flags.dataDir}.`,
  );
  const format = flags.logFormat ?? (isatty(2) ? 'pretty' : 'json');
  const cluster = new Cluster({
    plans,
    argsOf: (plan) => startArguments(plan, plans.indexOf(plan), flags),
    stop_wait_ms: stopWait_ms(flags),
    command: process.argv.slice(2),
    extra_args: ['--log-format', format, ...(canDraw() ? ['--report-progress'] : [])],
    endpoints: { app: flags.app, fronts: plans.flatMap((_, i) => frontsOf(flags, i).slice(0, 1)) },
    restart: flags.restart === true,
    onLogLine: (line) => standardError.write(`${line}\n`),
    onProgress: ({ address }, progress) => bar.set(address.port, progress),
    announce,
  });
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
