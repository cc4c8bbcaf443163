/**
 * Gives a real node and its replica process a failing disk. Load it with `NODE_OPTIONS=--import`. The fault lasts
 * while the file in `DISK_FAULT_FILE` exists, which contains a `DiskFault`.
 */
import { existsSync, readFileSync } from 'node:fs';
import { Socket } from 'node:net';
import { SystemFaults } from './system-faults.js';

export type DiskFault =
  /** The calls and paths that match these expressions fail with EIO. */
  | { readonly type: 'calls'; readonly calls: string; readonly paths: string }
  /** Every cut that has a change fails. Unlike a broken volume, this is invisible while the node is a replica. */
  | { readonly type: 'cuts' };

const FAULT_FILE = process.env['DISK_FAULT_FILE']!;
const faults = new SystemFaults();

function currentFault(): DiskFault | undefined {
  if (!faults.exempt(() => existsSync(FAULT_FILE))) return undefined;
  try {
    return JSON.parse(faults.exempt(() => readFileSync(FAULT_FILE, 'utf8'))) as DiskFault;
  } catch {
    // The test is writing or deleting the file.
    return undefined;
  }
}

faults.arm({
  kind: 'EIO',
  is_lasting: true,
  skipped: 0,
  only: (call, path) => {
    const fault = currentFault();
    return (
      fault?.type === 'calls' && new RegExp(fault.calls).test(call) && new RegExp(fault.paths).test(path)
    );
  },
});

const CUT_WITH_CHANGE = /^\{"type":"result","id":(\d+),.*?"chunks":\["/;
const sockets = Socket.prototype as unknown as { write: (data: unknown, ...rest: unknown[]) => boolean };
const { write } = sockets;
sockets.write = function (data, ...rest) {
  const id = typeof data === 'string' ? CUT_WITH_CHANGE.exec(data)?.[1] : undefined;
  if (id === undefined || currentFault()?.type !== 'cuts') return write.call(this, data, ...rest);
  return write.call(this, `{"type":"result","id":${id},"error":"EIO: injected fault, read"}\n`);
};
