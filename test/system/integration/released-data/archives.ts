import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { joinWords } from '../../../../src/process/shell-words.js';
import { PROJECT } from '../../../support/process.js';

export const archivePath = (name: string): string => join(PROJECT, 'test/journal/released', name);

/** Unpacks an archive with its exact permissions, which a replicated directory includes. */
export function extract(name: string, directory: string): void {
  execFileSync('tar', ['-xzpf', archivePath(name), '-C', directory, '--no-same-owner']);
}

/** Runs a program with the SDK of a checkout, and with its database in the node's working directory. */
export function storeFlags(checkout: string, program = 'examples/sqlite/store.py'): string[] {
  const sdk = `PYTHONPATH=${join(checkout, 'clients/python')}`;
  const command = ['env', sdk, 'python3', join(checkout, program), 'store.db'];
  return ['--app', joinWords(command), '--app-version', 'v1'];
}
