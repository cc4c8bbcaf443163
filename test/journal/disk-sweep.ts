import { expect } from 'chai';
import { chmodSync, rmSync, statSync } from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import timers from 'node:timers/promises';
import { libc } from '../../src/common/linux.js';
import { disk, type Storage } from '../../src/journal/storage.js';
import { EVERY } from '../support/depth.js';
import { useSystemFaults, type SystemFaults } from '../support/system-faults.js';
import { openFilesIn, useDirectories } from './real-disk.js';

export interface Trial {
  /** An empty directory. Only calls in it fail. */
  readonly directory: string;
  /** The real disk, which marks the files whose flush has failed for `expectFlushed`. */
  readonly storage: Storage;
  /** Runs `work` with the fault of this trial. Resolves to undefined if the fault made it reject. */
  readonly withFault: <T>(work: () => Promise<T>) => Promise<T | undefined>;
  readonly exempt: SystemFaults['exempt'];
}

/** A mode stays with a file when it is renamed, and paxosd never uses this one. */
const FAILED_FLUSH_MODE = 0o700;

/** Linux may drop the data of a failed flush and let the next one succeed, so such a file is never durable. */
export function expectFlushed(path: string): void {
  expect(statSync(path).mode & 0o777, `a flush of ${path} has failed`).not.to.equal(FAILED_FLUSH_MODE);
}

function markingFailedFlushes(faults: SystemFaults): Storage {
  const open: Storage['open'] = async (path, mode) => {
    const file = await disk.open(path, mode);
    for (const name of ['sync', 'datasync'] as const) {
      const flush = file[name].bind(file);
      file[name] = (): Promise<void> =>
        flush().catch((error: unknown) => {
          faults.exempt(() => chmodSync(path, FAILED_FLUSH_MODE));
          throw error;
        });
    }
    return file;
  };
  return { ...disk, open };
}

/** Without this, `withRetry` would wait a second for each `open` under a lasting EMFILE. */
function skipRetryDelays(): void {
  const { setTimeout } = timers;
  const install = (replacement: unknown): void => {
    Object.assign(timers, { setTimeout: replacement });
    syncBuiltinESMExports();
  };
  beforeEach(() => install(() => timers.setImmediate()));
  afterEach(() => install(setTimeout));
}

type Sweep = (title: string, stride: number, run: (trial: Trial) => Promise<void>) => void;

/** Returns a function that declares a test which fails each system call. CI fails one in `stride`. */
export function useDiskSweeps(): Sweep {
  const systemFaults = useSystemFaults(libc);
  const newDirectory = useDirectories();
  skipRetryDelays();
  return (title, stride, run) => {
    it(title, async function () {
      this.timeout(EVERY ? 900_000 : 60_000);
      const faults = systemFaults();
      const storage = markingFailedFlushes(faults);
      const trials = await faults.sweep(
        async (fault) => {
          const directory = newDirectory();
          const withFault: Trial['withFault'] = async (work) => {
            faults.arm({ ...fault, only: (_call, path) => path.startsWith(directory) });
            try {
              return await work();
            } catch (error) {
              const is_excused = faults.first_failure !== undefined && fault.kind !== 'short';
              if (!is_excused || /AssertionError|TypeError|invariant/.test(String(error))) throw error;
              return undefined;
            } finally {
              faults.disarm();
            }
          };
          await run({ directory, storage, withFault, exempt: (act) => faults.exempt(act) });
          expect(openFilesIn(directory), 'open files').to.deep.equal([]);
          rmSync(directory, { recursive: true });
        },
        { stride: EVERY ? 1 : stride },
      );
      expect(trials).to.be.above(0);
      this.test!.title += ` (${trials} faults)`;
    });
  };
}
