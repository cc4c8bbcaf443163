/**
 * An application whose state is a set of files, which it saves as snapshot objects.
 *
 *     put FIRST COUNT BYTES   writes COUNT files, with ids from FIRST
 *     digest                  verifies all files, and responds with their number and a hash of their contents
 */
import { createHash } from 'node:crypto';
import { existsSync, linkSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { runApp } from '../../clients/typescript/index.js';
import { checksumOfBlocks } from '../../src/common/block-checksum.js';
import { STATE_DAMAGED_EXIT_CODE } from '../../src/common/exit-codes.js';
import { disk } from '../../src/journal/storage.js';
import {
  objectName,
  objectsDirectory,
  readObjectList,
  type SnapshotObject,
} from '../../src/snapshots/objects.js';
import { formatObjectList } from './object-list.js';

const store = mkdtempSync(join(process.argv[2] ?? '', 'store-'));
const files = new Map<number, SnapshotObject>();
const pathOf = (id: number): string => join(store, String(id));

function put(id: number, version: number, size: number): void {
  const bytes = Buffer.alloc(size, `${id} at ${version};`);
  rmSync(pathOf(id), { force: true });
  writeFileSync(pathOf(id), bytes);
  files.set(id, { id, version, size, checksum: checksumOfBlocks(bytes, 0) });
}

function digest(): string {
  const hash = createHash('sha256');
  for (const { id, size, checksum } of files.values()) {
    const bytes = readFileSync(pathOf(id));
    if (bytes.length !== size || checksumOfBlocks(bytes, 0) !== checksum) {
      process.exit(STATE_DAMAGED_EXIT_CODE);
    }
    hash.update(bytes);
  }
  return `${files.size} ${hash.digest('hex')}`;
}

function save(path: string): void {
  mkdirSync(objectsDirectory(path), { recursive: true });
  for (const object of files.values()) {
    const link = join(objectsDirectory(path), objectName(object));
    if (!existsSync(link)) linkSync(pathOf(object.id), link);
  }
  writeFileSync(path, formatObjectList([...files.values()].map(objectName)));
}

async function load(path: string): Promise<void> {
  for (const object of (await readObjectList(disk, path)) ?? []) {
    linkSync(join(objectsDirectory(path), objectName(object)), pathOf(object.id));
    files.set(object.id, object);
  }
  digest();
}

await runApp(
  (value, { entry }) => {
    const [command, first, count, size] = value.split(' ');
    if (command === 'digest') return digest();
    if (command === 'put') {
      for (let i = 0; i < Number(count); i++) put(Number(first) + i, entry, Number(size));
    }
    return 'ok';
  },
  { state: { save, load } },
);
