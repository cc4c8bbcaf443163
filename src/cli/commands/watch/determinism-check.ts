/**
 * Finds nondeterminism while a developer tries an application, for `paxosd cluster --watch`.
 *
 * It does what `paxosd backup --check --app` does, whenever the log has grown. Audits would not suffice: local nodes
 * execute an entry within the same second, so they agree on a coarse clock, and by default only the leader runs the
 * application.
 */
import { setTimeout as pause } from 'node:timers/promises';
import { rehearse, type SecondRun } from '../../../backup/rehearsal.js';
import { describeError } from '../../../common/errors.js';
import { temporaryDirectory } from '../../../common/utilities.js';
import type { Address } from '../../../index.js';
import type { Credentials } from '../../../keys/credentials.js';
import { sourceAt, withCopy } from '../live-source.js';
import { describeSecondRun, hasFailed } from '../second-run.js';

const MIN_INTERVAL_MS = 2_000;

/** The log grows during a session, so the pauses do too. The checks then take a fifth of the time at most. */
const INTERVAL_PER_COST = 4;

const NODE_TIMEOUT_MS = 2_000;
const APP_TIMEOUT_MS = 30_000;

export interface DeterminismCheckOptions {
  readonly app: string;
  readonly nodes: readonly Address[];
  readonly credentials: Credentials | undefined;
  /** Whether the files are still those that the nodes run. A replay starts new processes from them. */
  readonly isCurrent: () => Promise<boolean>;
  readonly announce: (text: string) => void;
}

/** Checks until `signal` is aborted, or a difference is found. Announces each result once. Never rejects. */
export async function checkDeterminism(options: DeterminismCheckOptions, signal: AbortSignal): Promise<void> {
  const { app, nodes, credentials, isCurrent, announce } = options;
  const announced = new Set<string>();
  let checked_end = 0;
  let interval_ms = MIN_INTERVAL_MS;
  while (await pause(interval_ms, true, { signal }).catch(() => false)) {
    const began_ms = performance.now();
    // Without a leader, the next round tries again.
    const sources = nodes.map((node) => sourceAt(node, NODE_TIMEOUT_MS, credentials));
    const source = await Promise.any(sources).catch(() => undefined);
    if (source === undefined || source.committed === checked_end || signal.aborted) continue;
    const result = await withCopy(source, temporaryDirectory(), (backup) =>
      rehearse({ backup, app, timeout_ms: APP_TIMEOUT_MS, log: () => undefined }).then(
        ({ second_run }) => ({ text: describe(second_run, app), differs: hasFailed(second_run) }),
        (error: unknown) => ({
          text: `Determinism was not checked: ${describeError(error)}.`,
          differs: false,
        }),
      ),
    ).catch(() => undefined);
    interval_ms = Math.max(MIN_INTERVAL_MS, INTERVAL_PER_COST * (performance.now() - began_ms));
    if (result === undefined || !(await isCurrent()) || hasEnded(signal)) continue;
    checked_end = source.committed;
    if (result.differs) {
      announce(`The application is not deterministic.\n${result.text.trimEnd()}`);
      return;
    }
    if (result.text !== '' && !announced.has(result.text)) announce(result.text.trimEnd());
    announced.add(result.text);
  }
}

function describe(second_run: SecondRun | undefined, app: string): string {
  if (second_run === undefined || second_run.states !== undefined || hasFailed(second_run)) {
    return describeSecondRun(second_run, app);
  }
  return `Two runs of "${app}" give the same responses. To compare their states too, add save and load.`;
}

/** A function, because TypeScript retains the narrowed type of a field across an await. */
function hasEnded(signal: AbortSignal): boolean {
  return signal.aborted;
}
