/** Versions of `node:fs` and `node:zlib` that use no thread pool, whose timing would differ between runs. */
import fs from 'node:fs';
import { promisify } from 'node:util';
import zlib from 'node:zlib';

type Call = (...args: never[]) => unknown;

const descriptors = new Set<number>();

/** Closes the files that killed processes have left open. */
export function closeAllFiles(): void {
  for (const fd of descriptors) close(fd);
}

function open(path: string, flags: number | string = 'r', mode?: number): number {
  const fd = fs.openSync(path, flags, mode);
  descriptors.add(fd);
  return fd;
}

function close(fd: number): void {
  if (descriptors.delete(fd)) fs.closeSync(fd);
}

/** The model has no power failure that a disk survives, so a flush has no effect. */
const flush = (): void => undefined;

const DESCRIPTOR_CALLS = {
  close,
  fsync: flush,
  fdatasync: flush,
  fstat: fs.fstatSync,
  fchmod: fs.fchmodSync,
  read: (...args: Parameters<typeof fs.readSync>) => ({ bytesRead: fs.readSync(...args) }),
  write: (...args: Parameters<typeof fs.writeSync>) => ({ bytesWritten: fs.writeSync(...args) }),
};

const FILE_HANDLE_CALLS = {
  ...DESCRIPTOR_CALLS,
  sync: flush,
  datasync: flush,
  stat: fs.fstatSync,
  truncate: fs.ftruncateSync,
  writeFile: fs.writeFileSync,
  readFile: fs.readFileSync,
};

function mapCalls(calls: Record<string, Call>, convert: (call: Call) => unknown): object {
  return Object.fromEntries(Object.entries(calls).map(([name, call]) => [name, convert(call)]));
}

function asPromise(call: Call): (...args: unknown[]) => Promise<unknown> {
  return (...args) => new Promise((resolve) => resolve(call(...(args as never[]))));
}

function forPromisify(call: Call): object {
  const unsupported = (): never => {
    throw new Error('the sandbox supports this function only through promisify');
  };
  return Object.assign(unsupported, { [promisify.custom]: asPromise(call) });
}

function openHandle(...args: Parameters<typeof open>): object {
  const fd = open(...args);
  return { fd, ...mapCalls(FILE_HANDLE_CALLS, (call) => asPromise(call).bind(undefined, fd)) };
}

/** The free space of the real disk must not influence a run. */
const statfs = (): object => ({ bsize: 4096, blocks: 2 ** 30, bavail: 2 ** 30 });

const PATH_CALLS = Object.fromEntries(
  Object.keys(fs.promises).map((name) => [name, Reflect.get(fs, `${name}Sync`) as Call]),
);

export const SYNCHRONOUS_MODULES: Readonly<Record<string, object>> = {
  'node:fs': {
    ...fs,
    statfsSync: statfs,
    ...mapCalls({ ...DESCRIPTOR_CALLS, open, readFile: fs.readFileSync }, forPromisify),
  },
  'node:fs/promises': mapCalls({ ...PATH_CALLS, statfs, open: openHandle }, asPromise),
  'node:zlib': {
    ...zlib,
    gzip: forPromisify((bytes: Buffer) => zlib.gzipSync(bytes, { level: 0, memLevel: 1 })),
    gunzip: forPromisify((bytes: Buffer) => zlib.gunzipSync(bytes)),
  },
  'write-file-atomic': asPromise(
    (path: string, _text: string, { tmpfileCreated }: { tmpfileCreated: (path: string) => void }) =>
      tmpfileCreated(path),
  ),
};
