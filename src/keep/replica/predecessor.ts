/**
 * Ends the replica process of an earlier run of the node. The guard normally does that when a node dies, but
 * can die too, for example from the same lack of memory. The survivor could still write to the store. If it is
 * suspended, the new node would also wait indefinitely for a response on its control socket.
 */
import { readdirSync, realpathSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { signal } from '../../process/process-tree.js';
import { openFilesOf } from '../../process/processes.js';

const PID_FILE = /^(\d+)\.pid$/;

/** Call before using the store. `control_dir` is the directory of the socket, which its server keeps open. */
export function replacePredecessor(control_dir: string): void {
  const path = realpathSync(control_dir);
  for (const name of readdirSync(path).filter((one) => PID_FILE.test(one))) {
    const pid = Number.parseInt(name);
    // The pid may have been reused, even by the node or by this process.
    const is_other = pid !== process.pid && pid !== process.ppid;
    if (is_other && openFilesOf(pid)?.includes(path) === true) signal(pid, 'SIGKILL');
    rmSync(join(path, name), { force: true });
  }
  // The file is empty, so that it needs no space on a full disk.
  writeFileSync(join(path, `${process.pid}.pid`), '');
}
