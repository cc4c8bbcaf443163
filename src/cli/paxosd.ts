#!/usr/bin/env node
/**
 * Entry point of `paxosd`. Checks the Node.js version before loading modules that would crash on an old one.
 */
import { Exit } from './terminal/failure.js';
import { withImpliedCluster } from './implied-cluster.js';
import { checkPlatform } from './platform.js';

/** Shell convention: a command killed by a signal exits with 128 plus the signal number. */
const SIGNALLED = 128;

// The kernel ignores signals for which PID 1 has no handler. Handle them until a command installs its own.
if (process.pid === 1) {
  for (const signal of ['SIGINT', 'SIGTERM'] as const) {
    process.on(signal, (_: string, number: number) => {
      if (process.listenerCount(signal) === 1) process.exit(SIGNALLED + number);
    });
  }
}

/**
 * Each entry point is a bundle of its own. The commands that run nodes or show their state do not load the
 * others, because a failover, a health check or a test script may be waiting for them.
 */
async function run(args: readonly string[]): Promise<void> {
  const [command] = withImpliedCluster(args);
  if (command === 'start') {
    (await import('../common/allocator.js')).shareArena();
    (await import('../common/heap.js')).holdYoungSpace();
    await (await import('#entry/main-start')).main();
  } else if (command === 'cluster' || command === '--version') {
    await (await import('#entry/main-cluster')).main();
  } else if (command === 'status' || command === 'members') {
    await (await import('#entry/main-status')).main();
  } else {
    await (await import('#entry/main')).main();
  }
}

const problem = checkPlatform();
if (problem === undefined) {
  await run(process.argv.slice(2));
} else {
  process.stderr.write(`paxosd: ${problem}.\n`);
  process.exitCode = Exit.Refused;
}
