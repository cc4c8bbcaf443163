#!/usr/bin/env node
/**
 * Entry point of `paxosd`. Checks the Node.js version before loading modules that would crash on an old one.
 */
import { Exit } from './terminal/failure.js';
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

const problem = checkPlatform();
if (problem === undefined) {
  if (process.argv[2] === 'start') {
    (await import('../common/allocator.js')).shareArena();
    (await import('../common/heap.js')).holdYoungSpace();
  }
  const { main } = await import('#main');
  await main();
} else {
  process.stderr.write(`paxosd: ${problem}.\n`);
  process.exitCode = Exit.Refused;
}
