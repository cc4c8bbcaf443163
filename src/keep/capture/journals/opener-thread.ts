/**
 * The thread of a `JournalOpener`. It has an inotify queue of its own that reports only new names, so it
 * sleeps while the program writes. It decides nothing: a journal that it misses only causes a full
 * comparison.
 */
import { workerData } from 'node:worker_threads';
import { IN, Inotify } from '../../fs/inotify.js';
import { JOURNAL_SUFFIXES } from '../../sqlite/journal-pages.js';
import { holdJournal, type Target } from './hold.js';
import type { OpenerData } from './opener.js';

const { queue_fd, port, credit } = workerData as OpenerData;

/** The databases, by the watch of their directory. */
let watched = new Map<number, Target[]>();

const creations = new Inotify((watch, _mask, name) => {
  const suffix = JOURNAL_SUFFIXES.find((one) => name.endsWith(one));
  if (suffix === undefined || Atomics.load(credit, 0) <= 0) return;
  const target = watched.get(watch)?.find((one) => one.name + suffix === name);
  const held = target && holdJournal(queue_fd, target, suffix);
  if (held === undefined) return;
  Atomics.sub(credit, 0, 1);
  port.postMessage(held);
});

function watchOnly(targets: readonly Target[]): void {
  const before = watched;
  watched = new Map();
  for (const target of targets) {
    try {
      const watch = creations.add(target.directory_fd, IN.create);
      watched.set(watch, [...(watched.get(watch) ?? []), target]);
    } catch {
      // The database is no longer tracked, or the inotify limit is reached.
    }
  }
  for (const watch of before.keys()) if (!watched.has(watch)) creations.remove(watch);
}

port.on('message', (message: readonly Target[] | 'stop') => {
  if (message === 'stop') port.unref();
  else watchOnly(message);
});
process.on('exit', () => creations.close());
