/**
 * `paxosd cluster --watch`: runs a local cluster, and restarts it whenever the application's files change.
 *
 * All nodes stop together, so the old version saves its state and the new one loads it, without a rollout. A version
 * that has to replay the log may contradict earlier responses. An operator would have to confirm that with
 * `paxosd rewrite`. This loop does so itself if it has created the cluster, because a developer's edits are meant to
 * change responses.
 *
 * Invariant: it loses no data that existed before it started. A version that cannot start from the data stays blocked
 * until the next edit.
 */
import { setTimeout as pause } from 'node:timers/promises';
import { postponeCleanupUntilExit } from '../../../backup/cleanup-on-signal.js';
import type { Entry } from '../../../core/types/ids.js';
import type { Address } from '../../../index.js';
import type { Credentials } from '../../../keys/credentials.js';
import { printable } from '../../../common/logging.js';
import { Cluster, type ClusterOptions } from '../../cluster/cluster-run.js';
import type { Blockage } from '../../cluster/supervised.js';
import { Exit } from '../../terminal/failure.js';
import { requestMembers } from '../members-request.js';
import { checkDeterminism } from './determinism-check.js';
import { MergedLog } from './merged-log.js';
import type { ProgramWatch } from './program-watch.js';

/** The decision is a log entry, so it has to wait for a majority. */
const REWRITE_TIMEOUT_MS = 20_000;

/** A rewrite is refused during an election, or while an application restarts. */
const REWRITE_ATTEMPTS = 10;
const REWRITE_RETRY_MS = 1_000;

export interface WatchLoopOptions {
  readonly program: ProgramWatch;
  readonly cluster: ClusterOptions;
  readonly credentials: Credentials | undefined;
  /** Whether this command has created the data directories. */
  readonly is_new: boolean;
}

export class WatchLoop {
  readonly #options: WatchLoopOptions;
  #cluster: Cluster | undefined;
  #is_stopping = false;
  /** Aborted when the current cluster begins to stop. */
  #running = new AbortController();

  constructor(options: WatchLoopOptions) {
    this.#options = options;
  }

  async run(): Promise<Exit> {
    const { program, cluster: base } = this.#options;
    postponeCleanupUntilExit();
    for (let is_first = true; ; is_first = false) {
      const running = new AbortController();
      const cluster = this.#newCluster(is_first, running.signal);
      this.#running = running;
      this.#cluster = cluster;
      const ended = cluster.run().finally(() => running.abort());
      const change = await program.nextChange(running.signal);
      if (change === undefined || running.signal.aborted) return ended;
      const file = printable(change.latest_file?.name ?? 'The application');
      base.announce(`${file} has changed. Restarting with the existing data.`);
      running.abort();
      cluster.stop();
      const exit = await ended;
      if (this.#is_stopping) return exit;
    }
  }

  stop(): void {
    this.#is_stopping = true;
    this.#running.abort();
    this.#cluster?.stop();
  }

  kill(): void {
    this.#cluster?.kill();
  }

  #newCluster(is_first: boolean, signal: AbortSignal): Cluster {
    const { program, credentials, cluster: base } = this.#options;
    const { announce, onLogLine, plans } = base;
    const log = new MergedLog(onLogLine);
    const served = new AbortController();
    const while_blocked = AbortSignal.any([signal, served.signal]);
    return new Cluster({
      ...base,
      extra_args: [...base.extra_args, '--report-log'],
      // A node that is restarted by hand would not be stopped at the next edit.
      restart: true,
      is_quiet: !is_first,
      hides_leaders: true,
      onLog: ({ directory }, event) => {
        // A sole node has no other to share files with.
        const is_moot = plans.length === 1 && event.code === 'app-shared-files';
        if (!signal.aborted && !is_moot) log.add(directory, event);
      },
      onBlocked: (blockage, leader) => void this.#onBlocked(blockage, leader, while_blocked),
      onServing: () => {
        served.abort();
        if (!is_first) announce('The new version is active.');
        const nodes = plans.map(({ address }) => address);
        const isCurrent = (): Promise<boolean> => program.isUnchanged();
        void checkDeterminism({ app: program.app, nodes, credentials, isCurrent, announce }, signal);
      },
    });
  }

  async #onBlocked(blockage: Blockage, leader: Address, signal: AbortSignal): Promise<void> {
    const { program, cluster, is_new } = this.#options;
    const { cause, remedies } = blockage;
    // A node restarts a crashed application by itself, and may find an edit that this loop has yet to see.
    if (!(await program.isUnchanged())) return;
    const entry = remedies.find((remedy) => remedy.kind === 'rewrite')?.entry;
    if (entry !== undefined && !is_new) {
      cluster.onBlocked(blockage, leader);
      return;
    }
    const failure = entry === undefined ? cause : await this.#rewrite(entry, leader, signal);
    if (failure === undefined || signal.aborted) return;
    cluster.announce(
      `This version cannot serve requests: ${failure}.\n` +
        'The data is retained for the next edit. If you no longer need it, start again with --reset.',
    );
  }

  /** Resolves to an error message if it fails. */
  async #rewrite(entry: Entry, leader: Address, signal: AbortSignal): Promise<string | undefined> {
    const { credentials, cluster } = this.#options;
    cluster.announce(
      `This version executes the requests from entry ${entry.toLocaleString('en')} again, without making their calls. ` +
        'Its results replace the earlier ones.',
    );
    let failure: string | undefined;
    for (let attempt = 0; attempt < REWRITE_ATTEMPTS && !signal.aborted; attempt++) {
      const response = await requestMembers(leader, `rewrite ${entry}`, REWRITE_TIMEOUT_MS, credentials);
      if (response.ok) return undefined;
      failure = response.error;
      await pause(REWRITE_RETRY_MS);
    }
    return failure;
  }
}
