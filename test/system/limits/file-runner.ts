/** Runs the rows of files. */
import { truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import { Program, PROJECT } from '../../support/process.js';
import { finalReading, probeEnvironment } from './probe.js';
import { peakOf, type Result } from './results.js';
import { MIB, type FileRow } from './row.js';
import type { Phase } from './service.js';

/** More than a `Buffer` of `readFile` or a string can hold. The file is sparse. */
const HUGE_BYTES = 3 * 1024 * MIB;

function writeFile(row: FileRow, directory: string, bytes: number): string {
  const path = join(directory, 'file');
  const contents = row.contents(bytes);
  expect(Buffer.byteLength(contents)).to.equal(bytes);
  writeFileSync(path, contents, { mode: 0o600 });
  return path;
}

async function errorOf(row: FileRow, path: string): Promise<string> {
  try {
    await row.read(path);
    return 'no error';
  } catch (error) {
    return String(error);
  }
}

/** Checks that the file is read at its limit, and that the error for a larger one names the limit. */
export async function checkFile(row: FileRow, directory: string): Promise<void> {
  const path = writeFile(row, directory, row.limit);
  await row.read(path);
  for (const bytes of [row.limit + 1, HUGE_BYTES]) {
    truncateSync(path, bytes);
    expect(await errorOf(row, path)).to.match(new RegExp(`too large.*the limit is ${row.limit} bytes`));
  }
}

async function readInProcess(row: FileRow, directory: string, path: string, code: number): Promise<Phase> {
  const command = [process.execPath, `${PROJECT}dist/test/system/limits/read-file-main.js`, row.name, path];
  const program = new Program(row.name, command, { env: probeEnvironment(directory) });
  expect((await program.over('the read')).code, program.stderr).to.equal(code);
  return { name: code === 0 ? 'at the limit' : 'beyond', readings: [finalReading(directory, program)] };
}

export async function measureFile(row: FileRow, directory: string): Promise<Result> {
  const { name, limit } = row;
  const tenth = await readInProcess(row, directory, writeFile(row, directory, Math.ceil(limit / 10)), 0);
  const path = writeFile(row, directory, limit);
  const full = await readInProcess(row, directory, path, 0);
  truncateSync(path, HUGE_BYTES);
  const beyond = await readInProcess(row, directory, path, 1);
  // Even a tenth of the largest file is small beside the process itself.
  const idle_bytes = peakOf([tenth]);
  return {
    name,
    limit,
    idle_bytes,
    tenth: [tenth],
    full: [full],
    beyond: [beyond],
    elections: 0,
  };
}
