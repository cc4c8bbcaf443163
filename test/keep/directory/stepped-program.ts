import { expect } from 'chai';
import { execFileSync, spawn } from 'node:child_process';
import * as fs from 'node:fs';
import { join } from 'node:path';
import type { Pair } from './support.js';

/** Starts a Python process, and returns a function that executes a statement in it synchronously. */
export function startProgram(pair: Pair, cleanUps: (() => void)[]): (code: string) => void {
  const [input, output] = [join(pair.top, 'input'), join(pair.top, 'output')];
  execFileSync('mkfifo', [input, output]);
  const loop = `import mmap, os, sqlite3, sys
lines, done = open(sys.argv[1]), open(sys.argv[2], 'wb', 0)
for line in lines: exec(line); done.write(b'.')`;
  const child = spawn('python3', ['-c', loop, input, output], { cwd: pair.primary.path, stdio: 'inherit' });
  const [requests, responses] = [fs.openSync(input, 'w'), fs.openSync(output, 'r')];
  pair.pids = [child.pid!];
  cleanUps.push(
    () => [requests, responses].forEach((fd) => fs.closeSync(fd)),
    () => ((pair.pids = []), child.kill('SIGKILL')),
  );
  return (code) => {
    fs.writeSync(requests, `${code}\n`);
    expect(fs.readSync(responses, Buffer.alloc(1)), code).to.equal(1);
  };
}
