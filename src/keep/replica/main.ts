/**
 * The replica process, which a node runs as its application: `node main.js FOLDER`. It is a separate process
 * so that file work never blocks the node, and so that it has an inotify queue of its own.
 */
import { setTimeout as pause } from 'node:timers/promises';
import { runApp, type AppHandler } from 'paxosd/client';
import { limitChildMemory } from '../../common/child-memory.js';
import { describeError, isOutOfSpace } from '../../common/errors.js';
import { STATE_DAMAGED_EXIT_CODE } from '../../common/exit-codes.js';
import { atEveryTick } from '../../common/ticks.js';
import { runSliced } from '../common/work.js';
import { DamagedReplicaError } from '../store/contents.js';
import { serveControl } from './control.js';
import { DirectoryService } from './directory-service.js';
import { replacePredecessor } from './predecessor.js';
import { Replica } from './replica.js';

/** Scrubbing rests this long after each slice, which limits it to 2% of a core, and between two passes. */
const SCRUB_REST_MS = 200;
const SCRUB_INTERVAL_MS = 600_000;
const FIRST_SCRUB_MS = 10_000;
/** The interval at which a verification of the databases that were compared only in part may begin. */
const VERIFY_INTERVAL_MS = 10_000;

limitChildMemory();

const [replica_dir = ''] = process.argv.slice(2);

// The process is about to exit. A full volume is not a bug, so the log gets a remedy instead of a stack
// trace.
process.on('uncaughtExceptionMonitor', (error) => {
  if (!isOutOfSpace(error)) return;
  const cause = describeError(error.cause ?? error);
  process.stderr.write(
    `cannot update the replica in ${replica_dir}: ${cause}. Free disk space on this node\n`,
  );
  process.exit(1);
});

replacePredecessor(replica_dir);
const replica = new Replica(replica_dir);

/** After this exit code the node restarts the process from a verified snapshot. */
function fail(error: unknown): never {
  if (!(error instanceof DamagedReplicaError)) throw error;
  replica.invalidate();
  process.stderr.write(`${error.message}\n`);
  process.exit(STATE_DAMAGED_EXIT_CODE);
}

function guarded<T>(act: () => T): T {
  try {
    return act();
  } catch (error) {
    return fail(error);
  }
}

const service: DirectoryService = new DirectoryService({
  replica,
  node_pid: process.ppid,
  notify: (notice) => notify(notice),
  onDamaged: fail,
});
const notify = serveControl(replica_dir, service);

const rest = (ms: number): Promise<void> => pause(ms, undefined, { ref: false });
let last_rest = Promise.resolve();

/** Scrubbing and verification take turns, so that they share one budget. */
function awaitTurn(): Promise<void> {
  last_rest = last_rest.then(() => rest(SCRUB_REST_MS));
  return last_rest;
}

async function scrub(): Promise<never> {
  for (let delay_ms = FIRST_SCRUB_MS; ; delay_ms = SCRUB_INTERVAL_MS) {
    await rest(delay_ms);
    await runSliced(service.scrubAll(), undefined, awaitTurn).catch(fail);
  }
}
void scrub();

let verification: Promise<void> | undefined;
atEveryTick(VERIFY_INTERVAL_MS, () => {
  verification ??= runSliced(service.verifyDatabases(), undefined, awaitTurn).then(() => {
    verification = undefined;
  }, fail);
});

const handle: AppHandler = (value, { id, entry }) => {
  const answer = guarded(() => replica.answer(value, id, entry));
  // The response is on the critical path; the writes are not.
  setImmediate(() => guarded(() => replica.finish()));
  return answer;
};
await runApp(handle, {
  read: (value) => replica.read(value),
  state: {
    save: (path) =>
      replica.beginSave(path).then((saving) => saving && { written: saving.written.catch(fail) }, fail),
    load: (path) => replica.load(path).catch(fail),
  },
});
