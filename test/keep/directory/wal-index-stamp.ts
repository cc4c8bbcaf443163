import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';

/**
 * Returns a function that hides further changes of a wal-index's timestamps until the end of the test.
 *
 * After the kernel has written the file back, as when another test runs `sync`, SQLite's next store changes its
 * ctime. `WalTracker` cannot distinguish that from a rebuild, and has the database compared in full once. This is
 * correct, but would make a test that counts comparisons depend on the rest of the machine.
 */
export function useFixedWalIndexStamp(): (path: string) => void {
  const original = fs.fstatSync;
  const install = (fstatSync: unknown): void => {
    Object.assign(fs, { fstatSync });
    syncBuiltinESMExports();
  };
  afterEach(() => install(original));
  return (path) => {
    const { ino } = fs.statSync(path, { bigint: true });
    install((fd: number, options?: fs.StatOptions) => {
      const stats = original(fd, options);
      return stats.ino === ino ? Object.assign(stats, { mtimeNs: 1n, ctimeNs: 1n }) : stats;
    });
  };
}
