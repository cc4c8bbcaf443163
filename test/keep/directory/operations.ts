import * as fs from 'node:fs';
import { raw } from '../../../src/keep/fs/paths.js';

/** A small seeded generator, so that a writer process can repeat a sequence. */
export function generator(seed: number): (below: number) => number {
  let state = seed * 2_654_435_761 + 1;
  return (below) => {
    state = (Math.imul(state, 1_664_525) + 1_013_904_223) >>> 0;
    return Math.floor((state / 2 ** 32) * below);
  };
}

const NAMES = ['a', 'b', 'c', 'd', '\xff\xfe', 'n\new', 'x-shm'];

/** Makes one random change below `top`. Many attempts fail, as when a name is missing, and change nothing. */
export function changeSomething(top: string, random: (below: number) => number): void {
  const pick = (): Buffer =>
    raw([top, ...Array.from({ length: 1 + random(3) }, () => NAMES[random(NAMES.length)])].join('/'));
  const data = (): Buffer =>
    Buffer.alloc(random(4) === 0 ? random(20_000) : random(100), `${random(1_000)} `);
  const withFile = (flags: number, act: (fd: number) => unknown): void => {
    const fd = fs.openSync(pick(), flags | fs.constants.O_WRONLY | fs.constants.O_NOFOLLOW);
    try {
      act(fd);
    } finally {
      fs.closeSync(fd);
    }
  };
  const operations = [
    () => fs.mkdirSync(pick()),
    () => fs.mkdirSync(pick()),
    () => withFile(fs.constants.O_CREAT | fs.constants.O_TRUNC, (fd) => fs.writeSync(fd, data())),
    () => withFile(fs.constants.O_CREAT | fs.constants.O_APPEND, (fd) => fs.writeSync(fd, data())),
    () => withFile(0, (fd) => fs.writeSync(fd, data(), 0, undefined, random(30_000))),
    () => withFile(0, (fd) => fs.ftruncateSync(fd, random(10_000))),
    () => withFile(0, (fd) => fs.fchmodSync(fd, [0o600, 0o644, 0o755][random(3)]!)),
    () => withFile(0, (fd) => fs.futimesSync(fd, 1, 1 + random(1_000_000))),
    () => fs.renameSync(pick(), pick()),
    () => fs.renameSync(pick(), pick()),
    () => fs.renameSync(pick(), pick()),
    () => fs.unlinkSync(pick()),
    () => fs.rmdirSync(pick()),
    () => random(8) === 0 && fs.rmSync(pick(), { recursive: true }),
    () => fs.symlinkSync(`missing-${random(3)}`, pick()),
  ];
  try {
    operations[random(operations.length)]!();
  } catch {
    // See above.
  }
}

/** Adds a hard link. A cut must follow, because a write through a name that no cut has seen can go unnoticed. */
export function linkSomething(top: string, random: (below: number) => number): void {
  const pick = (): Buffer =>
    raw([top, ...Array.from({ length: 1 + random(2) }, () => NAMES[random(NAMES.length)])].join('/'));
  try {
    fs.linkSync(pick(), pick());
  } catch {
    // The source is missing or the target exists.
  }
}
