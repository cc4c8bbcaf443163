import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { PROJECT } from '../../../support/process.js';

export const archivePath = (name: string): string => join(PROJECT, 'test/journal/released', name);

/** Unpacks an archive with its exact permissions, which a replicated directory includes. */
export function extract(name: string, directory: string): void {
  execFileSync('tar', ['-xzpf', archivePath(name), '-C', directory, '--no-same-owner']);
}
