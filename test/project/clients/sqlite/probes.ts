import { fileURLToPath } from 'node:url';
import { PROJECT } from '../../../support/process.js';
import { lacksPrograms } from '../../../support/skipping.js';

export interface Probe {
  readonly name: string;
  /** The migrations follow, as a JSON array. */
  readonly command: readonly [string, ...string[]];
  readonly missing: string | undefined;
}

const SCRIPT = fileURLToPath(new URL('probe.js', import.meta.url));

export const NODE_PROBE: Probe = {
  name: 'node:sqlite',
  command: [process.execPath, SCRIPT, 'node:sqlite'],
  missing: undefined,
};

export const PROBES: readonly Probe[] = [
  NODE_PROBE,
  { name: 'better-sqlite3', command: [process.execPath, SCRIPT, 'better-sqlite3'], missing: undefined },
  {
    name: 'Python',
    command: ['python3', `${PROJECT}test/project/clients/sqlite/probe.py`],
    missing: lacksPrograms('python3'),
  },
];
