import { expect } from 'chai';
import { closeSync, openSync, writeSync } from 'node:fs';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import {
  fingerprintOf,
  type Fingerprint,
  type FingerprintOptions,
} from '../../../src/snapshots/fingerprint/fingerprint.js';
import { useTempDirectory } from '../../support/temp-directory.js';

export type Intact = Exclude<Fingerprint, { kind: 'damaged' }>;

export const PAGE_BYTES = 4096;

/** Prefixes a statement with the table `n`, whose column `i` counts from 1. */
export function withNumbers(count: number): string {
  return `with recursive n(i) as (select 1 union all select i + 1 from n where i < ${count})`;
}

export interface Files {
  readonly directory: () => string;
  readonly newPath: () => string;
  /** Returns the path of a new database. */
  readonly create: (sql: string, prepare?: (database: DatabaseSync) => void) => string;
}

export function useFiles(): Files {
  const directory = useTempDirectory();
  let count = 0;
  const newPath = (): string => {
    count += 1;
    return join(directory(), `${count} ?#%41.db`);
  };
  const create: Files['create'] = (sql, prepare) => {
    const path = newPath();
    using database = new DatabaseSync(path, { defensive: false, enableForeignKeyConstraints: false });
    prepare?.(database);
    database.exec(`pragma synchronous = off; ${sql}`);
    return path;
  };
  return { directory, newPath, create };
}

export async function intact(
  path: string,
  options: FingerprintOptions = {},
  kind: Intact['kind'] = 'sqlite',
): Promise<Intact> {
  const fingerprint = await fingerprintOf(path, options);
  expect(fingerprint.kind, JSON.stringify(fingerprint)).to.equal(kind);
  return fingerprint as Intact;
}

export function namesOf({ parts }: Intact): string[] {
  return parts.map(({ name }) => name);
}

/** Returns the names of the parts in which two databases differ. */
export async function differences(
  first: string,
  second: string,
  tokens: readonly string[] = [],
): Promise<string[]> {
  const [a, b] = await Promise.all([
    intact(first, { token: tokens[0] }),
    intact(second, { token: tokens[1] }),
  ]);
  const hashOf = ({ parts }: Intact, name: string): unknown => parts.find((part) => part.name === name)?.hash;
  const names = [...new Set([a, b].flatMap(namesOf))].filter((name) => hashOf(a, name) !== hashOf(b, name));
  expect(a.hash === b.hash).to.equal(names.length === 0);
  return names;
}

export function overwrite(path: string, offset: number, bytes: Uint8Array): void {
  const fd = openSync(path, 'r+');
  writeSync(fd, bytes, 0, bytes.length, offset);
  closeSync(fd);
}

/** Zeroes the last page of a table or an index, or its last one of the given type. */
export function zeroPageOf(path: string, name: string, type = 'leaf'): void {
  using database = new DatabaseSync(path, { readOnly: true });
  const sql = 'select max(pageno) as page from dbstat where name = ? and pagetype = ?';
  const { page } = database.prepare(sql).get(name, type) as { page: number };
  expect(page).to.be.above(1);
  overwrite(path, (page - 1) * PAGE_BYTES, Buffer.alloc(PAGE_BYTES));
}
