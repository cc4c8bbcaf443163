import { existsSync } from 'node:fs';
import { isatty } from 'node:tty';
import { Option, type Command } from 'commander';
import { MAX_AGENTS } from '../../core/types/limits.js';
import { formatAddress, OptionError } from '../../index.js';
import { needsKey } from '../../server/common/security.js';
import { levelFrom } from '../../server/common/log.js';
import { standardError } from '../../server/common/output.js';
import {
  planNodes,
  prepareDirectories,
  type LayoutOptions,
  type NodePlan,
} from '../cluster/cluster-layout.js';
import { ClusterBar } from '../cluster/cluster-bar.js';
import { Cluster } from '../cluster/cluster-run.js';
import { Exit } from '../terminal/failure.js';
import { makeKeyFile } from '../../keys/key-file.js';
import { addNodeFlags, nodeArguments, type NodeFlags } from '../arguments/node-flags.js';
import {
  addKeepFlags,
  checkKeepFlags,
  frontsOf,
  keepArguments,
  type KeepFlags,
} from '../arguments/keep-flags.js';
import { print } from '../terminal/print.js';
import { onStopSignals, ignoreOtherSignals } from '../terminal/signals.js';
import { canDraw, columnsOfTerminal } from '../terminal/terminal.js';
import { wholeNumber } from '../arguments/values.js';

interface ClusterFlags extends NodeFlags, KeepFlags, LayoutOptions {
  readonly restart?: true;
  readonly logFormat?: 'pretty' | 'json';
}

const MAX_PORT = 65_535;

const EXAMPLES = `
Examples:
  paxosd cluster --nodes 3 --base-port 7001 --data-dir data --app kvapp
  paxosd cluster --nodes 5 --base-port 7101 --data-dir data5 --app "python3 kvapp.py" --restart
  paxosd cluster --nodes 1 --base-port 7201 --data-dir single

Node i listens on 127.0.0.1:(base port + i), its data lies in DIR/node-PORT. The folders are made if there is none yet;
after that, the same command starts the same cluster again. Ctrl-C ends all nodes. Exit codes: 0 all stopped,
1 a node failed, 2 wrong usage, 3 a node was refused until somebody has put right what it says.`;

/** `paxosd cluster`: runs a local cluster. */
export function addCluster(program: Command): void {
  const port = wholeNumber(1, MAX_PORT);
  const command = program
    .command('cluster')
    .summary('run a whole cluster on this machine')
    .description('Makes a cluster on this machine, if need be, and runs its nodes as processes until Ctrl-C.')
    .requiredOption('--nodes <n>', `how many nodes, up to ${MAX_AGENTS}`, wholeNumber(1, MAX_AGENTS))
    .requiredOption('--base-port <port>', "the first node's port; the others follow", port)
    .requiredOption('--data-dir <dir>', "the folder for the nodes' data directories")
    .option(
      '--http-base-port <port>',
      "the first node's port for status and requests over HTTP (default: base port + 1000)",
      port,
    )
    .option('--restart', 'start nodes again that died, with growing pauses; not those that stopped on Done');
  addKeepFlags(addNodeFlags(command))
    .addOption(
      new Option(
        '--log-format <format>',
        "how the nodes' logs are written (default: pretty on a terminal, else json)",
      ).choices(['pretty', 'json']),
    )
    .addHelpText('after', EXAMPLES)
    .action(async (flags: ClusterFlags) => {
      process.exit(await runCluster(flags));
    });
}

async function runCluster(flags: ClusterFlags): Promise<Exit> {
  levelFrom(process.env); // refuses a wrong LOG_LEVEL once, before every node does
  checkKeepFlags(flags);
  const plans = planNodes(flags);
  if (flags.key !== undefined && !existsSync(flags.key)) {
    if (plans.some(({ directory }) => needsKey(directory)))
      throw new OptionError(
        `--key: there is no ${flags.key}, and these nodes have a key already; name its file`,
      );
    await makeKeyFile(flags.key);
    print(`Made the key of the cluster: ${flags.key}\n`);
  }
  const bar = new ClusterBar(standardError, columnsOfTerminal);
  const say = (line: string): void => bar.aside(() => print(`${line}\n`));
  const how = await prepareDirectories(flags.dataDir, plans);
  say(
    `${how === 'found' ? 'Found' : 'Made'} the data directories of ${plans.length} nodes in ${flags.dataDir}.`,
  );
  const format = flags.logFormat ?? (isatty(2) ? 'pretty' : 'json');
  const cluster = new Cluster({
    plans,
    argsOf: (plan) => startArguments(plan, plans.indexOf(plan), flags),
    extra_args: ['--log-format', format, ...(canDraw() ? ['--report-progress'] : [])],
    spoken: { app: flags.app, fronts: plans.flatMap((_, i) => frontsOf(flags, i).slice(0, 1)) },
    restart: flags.restart === true,
    onLogLine: (line) => standardError.write(`${line}\n`),
    onProgress: ({ address }, progress) => bar.set(address.port, progress),
    say,
  });
  ignoreOtherSignals(say);
  onStopSignals(
    (signal) => {
      say(`${signal}: ends all nodes.`);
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
  const requests = flags.keep === undefined ? ['--http-requests'] : [];
  return [...status, ...requests, ...nodeArguments(flags), ...keepArguments(flags, index)];
}
