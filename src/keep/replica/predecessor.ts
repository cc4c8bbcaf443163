/**
 * Ends the replica process of an earlier run of the node. The guard normally does that when a node dies, but
 * can die too, for example from the same lack of memory. The survivor could still write to the store. If it is
 * suspended, the new node would also wait indefinitely for a response on its control socket.
 */
import { openSync, readdirSync, realpathSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { isOutOfSpace } from '../../common/errors.js';
import { signal } from '../../process/process-tree.js';
import { processesWithOpen } from '../../process/processes.js';
import { controlDirectory } from './control.js';

const PID_FILE = /^\d+\.pid$/;

/**
 * Call before using the store. A replica process is recognized by its pid file in the directory of the socket,
 * and because it has that directory open. A pid alone may have been reused.
 */
export function replacePredecessor(replica_dir: string): void {
  try {
    const path = realpathSync(controlDirectory(replica_dir));
    for (const name of readdirSync(path).filter((one) => PID_FILE.test(one))) {
      const pid = Number.parseInt(name);
      // The node opens the directory too.
      if (pid !== process.ppid && processesWithOpen(path).includes(pid)) signal(pid, 'SIGKILL');
      rmSync(join(path, name), { force: true });
    }
    // The descriptor stays open until this process exits.
    openSync(path, 'r');
    writeFileSync(join(path, `${process.pid}.pid`), '');
  } catch (error) {
    // The start must continue, because it frees the space of the old store.
    if (!isOutOfSpace(error)) throw error;
  }
}
