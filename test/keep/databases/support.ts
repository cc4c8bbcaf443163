import { expect } from 'chai';
import { copyFileSync, existsSync, mkdirSync, mkdtempSync } from 'node:fs';
import { dirname, join } from 'node:path';
import type { Machine, Pair } from '../directory/support.js';
import type { SqlProgram } from '../support.js';

/** Makes the machines replicate `count` databases, each in its own directory and with other names on each machine. */
export function withDatabases(pair: Pair, count = 1): Pair {
  for (const machine of pair.machines) {
    machine.databases = Array.from({ length: count }, (_, i) => machine.at(`d${i}`, `m${machine.number}.db`));
    machine.filter = { configured_paths: machine.databases, needs_fence: false, modes: [] };
    for (const path of machine.databases) mkdirSync(dirname(path));
  }
  return pair;
}

export function databaseOf({ databases }: Machine, number = 0): string {
  return databases[number]!;
}

/** Promotes a machine and pins its databases, as a node does before it starts the program. */
export async function promote(pair: Pair, machine = pair.primary): Promise<void> {
  await pair.promote(machine);
  await machine.service.inspect({ pin: machine.databases.map((_, i) => i) });
  await pair.cut();
}

/** Runs a query on a copy of a database and its WAL, which leaves the files as they are. */
export async function query(program: SqlProgram, pair: Pair, path: string, sql: string): Promise<unknown[]> {
  const copy = join(mkdtempSync(join(pair.top, 'copy-')), 'copy.db');
  for (const end of ['', '-wal']) if (existsSync(path + end)) copyFileSync(path + end, copy + end);
  const rows = await program.run(copy, sql);
  expect(await program.run(copy, 'pragma integrity_check')).to.deep.equal([['ok']]);
  await program.close(copy);
  return rows.flat();
}
