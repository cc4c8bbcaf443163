import { buildMutant, type SourcePatch } from '../support/build-mutant.js';

/** The files that are combined into one module for mutation. */
const FILES = [
  'certificate',
  'cluster-key',
  'handshake',
  'peer-seals',
  'replay-window',
  'roles',
  'seal',
  'token',
];

export type Keys = typeof import('../../src/keys/certificate.js') &
  typeof import('../../src/keys/cluster-key.js') &
  typeof import('../../src/keys/handshake.js') &
  typeof import('../../src/keys/peer-seals.js') &
  typeof import('../../src/keys/replay-window.js') &
  typeof import('../../src/keys/roles.js') &
  typeof import('../../src/keys/seal.js') &
  typeof import('../../src/keys/token.js');

/** Returns the module `src/keys` with these changes applied. */
export function keysWith(...changes: readonly SourcePatch[]): Promise<Keys> {
  return buildMutant(
    FILES.map((file) => `keys/${file}`),
    changes,
  );
}
