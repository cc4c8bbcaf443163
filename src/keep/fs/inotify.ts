/**
 * An inotify queue. Unlike `fs.watch`, it reports opens, closes and overflows, and can be read at any time.
 *
 * The kernel queues an event before the system call returns. After `drain`, the caller has therefore received
 * the events of all completed system calls, or an overflow. This is how a cut finds the writes that preceded
 * a response (D1).
 */
// oxlint-disable-next-line no-restricted-imports -- an inotify queue returns whole events
import { closeSync, constants, readSync } from 'node:fs';
import { hasCode } from '../../common/errors.js';
import { libc, onReadable, type Poll } from '../../common/linux.js';
import { raw } from './paths.js';

/** The event bits of inotify(7). */
export const IN = {
  modify: 0x2,
  attrib: 0x4,
  close_write: 0x8,
  open: 0x20,
  moved_from: 0x40,
  moved_to: 0x80,
  create: 0x100,
  delete: 0x200,
  overflow: 0x4000,
  ignored: 0x8000,
} as const;

const IN_MOVE_SELF = 0x800;
const IN_MASK_CREATE = 0x1000_0000;
const IN_MASK_ADD = 0x2000_0000;
const IN_DONT_FOLLOW = 0x200_0000;
const IN_CLOEXEC = 0x8_0000;
const FIONREAD = 0x541b;

/** The offsets in `struct inotify_event`. */
const EVENT = { watch: 0, mask: 4, name_bytes: 12, name: 16 } as const;

const buffer = Buffer.allocUnsafeSlow(64 * 1024);
const queued = new Int32Array(1);

/**
 * Puts an `IN.ignored` into a queue, from any thread, and returns its watch number.
 *
 * Throws EEXIST if the queue already watches the file `fd`. If two threads removed the same watch, one could
 * return before the other has queued the event. Before Linux 4.18, this always throws.
 */
export function queueMarker(queue_fd: number, fd: number): number {
  const watch = libc.inotifyAddWatch(queue_fd, raw(`/proc/self/fd/${fd}\0`), IN_MOVE_SELF | IN_MASK_CREATE);
  libc.inotifyRemoveWatch(queue_fd, watch);
  return watch;
}

export class Inotify {
  readonly fd: number;
  readonly #onEvent: (watch: number, mask: number, name: string) => void;
  readonly #poll: Poll | undefined;
  #is_closed = false;

  /**
   * `name` is empty if the event concerns the watched inode itself. `onEvent` must not call `drain`. The
   * event loop drains a queue that `is_polled`.
   */
  constructor(
    onEvent: (watch: number, mask: number, name: string) => void,
    { is_polled } = { is_polled: true },
  ) {
    this.fd = libc.inotifyInit(constants.O_NONBLOCK | IN_CLOEXEC);
    this.#onEvent = onEvent;
    this.#poll = is_polled ? onReadable(this.fd, () => this.drain()) : undefined;
  }

  /**
   * Watches the inode at a byte path or behind a descriptor. Each inode has one watch number. The mask of an
   * existing watch is extended, because the kernel can drop events while it replaces one.
   */
  add(target: string | number, mask: number): number {
    if (this.#is_closed) throw new Error('cannot add a watch: the inotify queue is closed');
    return typeof target === 'number'
      ? libc.inotifyAddWatch(this.fd, raw(`/proc/self/fd/${target}\0`), mask | IN_MASK_ADD)
      : libc.inotifyAddWatch(this.fd, raw(`${target}\0`), mask | IN_MASK_ADD | IN_DONT_FOLLOW);
  }

  remove(watch: number): void {
    try {
      if (!this.#is_closed) libc.inotifyRemoveWatch(this.fd, watch);
    } catch (error) {
      // The watch has ended with its inode.
      if (!hasCode(error, 'EINVAL')) throw error;
    }
  }

  /** Delivers the events that are queued now, which include those of every system call that has returned. */
  drain(): void {
    if (this.#is_closed) return;
    libc.ioctl(this.fd, FIONREAD, queued);
    for (let remaining = queued[0] ?? 0; remaining > 0;) {
      const length = readSync(this.fd, buffer, 0, buffer.length, null);
      remaining -= length;
      for (let at = 0; at < length;) {
        const start = at + EVENT.name;
        const end = start + buffer.readUInt32LE(at + EVENT.name_bytes);
        const name = end === start ? '' : buffer.toString('latin1', start, buffer.indexOf(0, start));
        this.#onEvent(buffer.readInt32LE(at + EVENT.watch), buffer.readUInt32LE(at + EVENT.mask), name);
        at = end;
      }
    }
  }

  close(): void {
    if (this.#is_closed) return;
    this.#poll?.close();
    this.#is_closed = true;
    closeSync(this.fd);
  }
}
