import { createRequire } from 'node:module';
import { getSystemErrorName } from 'node:util';

/** The system calls that Node.js lacks. Their constants and structures are the same on x64 and arm64. */

type NativeFunction = (...args: readonly unknown[]) => number | bigint;

/** The subset of koffi that is used here. */
interface Koffi {
  load(library: null): { func(declaration: string): NativeFunction };
  errno(): number;
  readonly node: {
    poll(fd: number, options: { readable: true }, callback: () => void): Poll & { unref(): void };
  };
}

export interface Poll {
  close(): void;
}

const require = createRequire(import.meta.url);
let loaded: Koffi | undefined;

/** Loads the binary for this C library on first use, since most commands need none. */
function koffi(): Koffi {
  if (loaded !== undefined) return loaded;
  const failures: unknown[] = [];
  for (const libc of ['linux', 'musl']) {
    try {
      loaded = require(`#native/${libc}_${process.arch}.node`) as Koffi;
      return loaded;
    } catch (error) {
      failures.push(error);
    }
  }
  const text =
    `cannot load the native module in dist/native on ${process.platform} ${process.arch}. ` +
    'Use Linux on x64 or arm64, and install paxosd again';
  throw new Error(text, { cause: failures[0] });
}

/** Binds a function of the C library. On failure it throws an error with a `code`, like those of Node.js. */
// oxlint-disable-next-line typescript/no-unnecessary-type-parameters -- it types the returned function
function bind<Args extends readonly unknown[]>(declaration: string): (...args: Args) => number {
  const name = /(\w+)\(/.exec(declaration)?.[1];
  let native: NativeFunction | undefined;
  return (...args) => {
    for (;;) {
      native ??= koffi().load(null).func(declaration);
      const result = Number(native(...args));
      if (result !== -1) return result;
      const code = getSystemErrorName(-koffi().errno());
      if (code !== 'EINTR') throw Object.assign(new Error(`${code}: ${name} failed`), { code });
    }
  };
}

/** Tests delay these calls by replacing the properties. */
export const libc = {
  inotifyInit: bind<[flags: number]>('int inotify_init1(int)'),
  inotifyAddWatch: bind<[fd: number, path: Buffer, mask: number]>(
    'int inotify_add_watch(int, void *, uint32_t)',
  ),
  inotifyRemoveWatch: bind<[fd: number, watch: number]>('int inotify_rm_watch(int, int)'),
  /** Returns the number of unread bytes in `count`, for FIONREAD. */
  ioctl: bind<[fd: number, request: number, count: Int32Array]>('int ioctl(int, unsigned long, void *)'),
  fcntl: bind<[fd: number, command: number, argument: number]>('int fcntl(int, int, long)'),
  /** For the commands that take a `struct flock`. */
  fcntlLock: bind<[fd: number, command: number, lock: BigInt64Array]>('int fcntl(int, int, void *)'),
  flock: bind<[fd: number, operation: number]>('int flock(int, int)'),
  poll: bind<[fds: Int32Array, count: number, timeout_ms: number]>('int poll(void *, unsigned long, int)'),
  lseek: bind<[fd: number, offset: number, whence: number]>('int64_t lseek(int, int64_t, int)'),
  syncFileRange: bind<[fd: number, offset: number, bytes: number, flags: number]>(
    'int sync_file_range(int, int64_t, int64_t, uint32_t)',
  ),
  /** Returns an error number instead of throwing. */
  fadvise: bind<[fd: number, offset: number, bytes: number, advice: number]>(
    'int posix_fadvise(int, int64_t, int64_t, int)',
  ),
  socket: bind<[domain: number, type: number, protocol: number]>('int socket(int, int, int)'),
  sendto: bind<
    [fd: number, data: Buffer, bytes: number, flags: number, address: Buffer, address_bytes: number]
  >('long sendto(int, void *, size_t, int, void *, uint32_t)'),
  clockGettime: bind<[clock: number, time: BigInt64Array]>('int clock_gettime(int, void *)'),
  setfsuid: bind<[uid: number]>('int setfsuid(uint32_t)'),
  setfsgid: bind<[gid: number]>('int setfsgid(uint32_t)'),
  prctl: bind<[operation: number, argument: number]>('int prctl(int, unsigned long)'),
  /** Addresses are numbers, because those of a process have at most 52 bits. */
  mmap: bind<[address: 0, bytes: number, protection: number, flags: number, fd: number, offset: number]>(
    'intptr_t mmap(intptr_t, size_t, int, int, int, int64_t)',
  ),
  /** Sets the lowest bit of one byte in `pages` for each page of a mapping that is in memory. */
  mincore: bind<[address: number, bytes: number, pages: Uint8Array]>('int mincore(intptr_t, size_t, void *)'),
  mallopt: bind<[parameter: number, value: number]>('int mallopt(int, int)'),
  mallocTrim: bind<[padding_bytes: number]>('int malloc_trim(size_t)'),
  munmap: bind<[address: number, bytes: number]>('int munmap(intptr_t, size_t)'),
  strnlen: bind<[address: number, bytes: number]>('size_t strnlen(intptr_t, size_t)'),
  memset: bind<[address: number, value: number, bytes: number]>('intptr_t memset(intptr_t, int, size_t)'),
};

/** Calls `callback` from the event loop while `fd` is readable. This does not keep the process alive. */
export function onReadable(fd: number, callback: () => void): Poll {
  const poll = koffi().node.poll(fd, { readable: true }, callback);
  poll.unref();
  return poll;
}
