#!/usr/bin/env node
/** The command `paxosd`. Where it can't run, it says so before it loads anything that would fail in its own words. */
import { Exit } from './terminal/failure.js';
import { checkPlatform } from './platform.js';

/** What shells add to the number of the signal that has ended a command. */
const SIGNALLED = 128;

// The system spares process 1 of a container every signal that nobody listens to: this listens until a command does.
if (process.pid === 1) {
  for (const signal of ['SIGINT', 'SIGTERM'] as const) {
    process.on(signal, (_: string, number: number) => {
      if (process.listenerCount(signal) === 1) process.exit(SIGNALLED + number);
    });
  }
}

const complaint = checkPlatform();
if (complaint === undefined) {
  const { main } = await import('#main');
  await main();
} else {
  process.stderr.write(`paxosd: ${complaint}.\n`);
  process.exitCode = Exit.Refused;
}
