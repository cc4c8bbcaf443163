import { expect } from 'chai';
import { copyFileSync, existsSync, mkdtempSync } from 'node:fs';
import { join } from 'node:path';
import type { Pair } from './support.js';
import type { SqlProgram } from '../support.js';

/** Runs a query on a copy of a database and its WAL, which leaves the files as they are. */
export async function query(program: SqlProgram, pair: Pair, path: string, sql: string): Promise<unknown[]> {
  const copy = join(mkdtempSync(join(pair.top, 'copy-')), 'copy.db');
  for (const end of ['', '-wal']) if (existsSync(path + end)) copyFileSync(path + end, copy + end);
  const rows = await program.run(copy, sql);
  expect(await program.run(copy, 'pragma integrity_check')).to.deep.equal([['ok']]);
  await program.close(copy);
  return rows.flat();
}
