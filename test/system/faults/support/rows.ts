import { fork, type ChildProcess } from 'node:child_process';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { Cluster, type ClusterOptions } from '../../../support/cluster.js';
import { checkedOperations } from './history.js';
import { checkedTitle, porcupineEnvironment } from './porcupine.js';
import { DEEP, FAULTS_TIMEOUT_MS } from '../../../support/depth.js';
import { describeUnless } from '../../../support/skipping.js';
import { unshareCommand, Network, whyNoNamespaces } from './namespaces.js';

/** The context of a row: it starts clusters whose nodes each have a network namespace. */
export interface World {
  /** Starts a cluster on a new network. Call it at most once per row. */
  readonly start: (options: ClusterOptions) => Promise<{ all: Cluster; network: Network }>;
}

/** Tests by title. Each runs in its own process and network namespace. */
export type Rows = Readonly<Record<string, (world: World) => Promise<void>>>;

/** The message that a row's process sends before it exits. */
export type Outcome =
  | { readonly failed: false; readonly checked_operations: number }
  | { readonly failed: true; readonly error: string };

const RUNNER = fileURLToPath(new URL(import.meta.resolve('./row-runner.js')));

/** Enough to kill the processes of a row. */
const HOOK_TIMEOUT_MS = 20_000;

/** A row times out this long before its test, so that it can still print the output of its nodes. */
const REPORT_MARGIN_MS = 10_000;

/**
 * Declares a suite from the `rows` export of the module at `url`. The test process cannot enter a namespace, so each
 * row runs in a child process that imports the module again and reports its failure. `whyNot` is a reason to skip the
 * suite.
 */
export function describeRows(name: string, url: string, rows: Rows, whyNot?: string): void {
  const missing = whyNot ?? whyNoNamespaces();
  describeUnless(missing)(checkedTitle(name), function () {
    this.timeout(FAULTS_TIMEOUT_MS);
    let runner: ChildProcess | undefined;
    let directory: string | undefined;

    afterEach(async function () {
      this.timeout(HOOK_TIMEOUT_MS);
      // All processes of the row are in the runner's PID namespace and exit with it.
      if (runner !== undefined) await ended(runner);
      // The kernel kills those processes shortly after the runner has exited, so they can still create a file.
      if (directory !== undefined) await rm(directory, { recursive: true, force: true, maxRetries: 5 });
      runner = directory = undefined;
    });

    for (const title of Object.keys(rows)) {
      it(title, async function () {
        directory = await mkdtemp(join(tmpdir(), 'paxosd-row-'));
        const [execPath, ...words] = unshareCommand();
        runner = fork(url, [], {
          execPath,
          execArgv: [...words, process.execPath, ...process.execArgv, RUNNER],
          env: {
            ...process.env,
            ...porcupineEnvironment(),
            ...(DEEP && { FAULTS: 'deep' }),
            PAXOSD_ROW: title,
            PAXOSD_ROW_FOLDER: directory,
          },
          stdio: ['ignore', 'ignore', 'inherit', 'ipc'],
        });
        const outcome = await outcomeOf(runner);
        if (outcome.failed) throw new Error(outcome.error);
        const { checked_operations } = outcome;
        if (checked_operations > 0) this.runnable().title += ` (${checked_operations} operations checked)`;
      });
    }
  });
}

/** Runs one row. The calling process must have its own network namespace. */
export async function runRow(rows: Rows, title: string): Promise<Outcome> {
  const row = rows[title];
  if (row === undefined) return { failed: true, error: `there is no row ${title}` };
  const clusters: Cluster[] = [];
  const start: World['start'] = async (options) => {
    const network = await Network.create(options.nodes);
    const all = await Cluster.started({ ...options, hosts: network.hosts });
    clusters.push(all);
    return { all, network };
  };
  let timer: NodeJS.Timeout | undefined;
  const tooLong = new Promise<never>((_, reject) => {
    timer = setTimeout(() => reject(new Error('the row timed out')), FAULTS_TIMEOUT_MS - REPORT_MARGIN_MS);
  });
  try {
    await Promise.race([row({ start }), tooLong]);
    return { failed: false, checked_operations: checkedOperations() };
  } catch (error) {
    const written = clusters.map(({ output }) => output).join('');
    process.stderr.write(`\nOutput of the nodes of the failed row:\n${written}\n`);
    return { failed: true, error: error instanceof Error ? (error.stack ?? error.message) : String(error) };
  } finally {
    clearTimeout(timer);
    await Promise.all(clusters.map((cluster) => cluster.release()));
  }
}

function outcomeOf(runner: ChildProcess): Promise<Outcome> {
  return new Promise((resolve) => {
    runner.once('message', (outcome) => resolve(outcome as Outcome));
    runner.once('error', ({ message }) => resolve({ failed: true, error: message }));
    runner.once('exit', (code, signal) =>
      resolve({
        failed: true,
        error: `the row's process exited with ${signal ?? `code ${code}`} without reporting an outcome`,
      }),
    );
  });
}

async function ended(runner: ChildProcess): Promise<void> {
  if (runner.exitCode !== null || runner.signalCode !== null || runner.pid === undefined) return;
  const exited = new Promise((resolve) => runner.once('exit', resolve));
  runner.kill('SIGKILL');
  await exited;
}
