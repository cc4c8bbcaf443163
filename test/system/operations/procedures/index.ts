import { ADMINISTRATION } from './administration.js';
import { AUTO_INIT } from './auto-init.js';
import { BACKUPS } from './backups.js';
import { CONTINUOUS_BACKUP } from './continuous-backup.js';
import { INSTALLATION } from './installation.js';
import { KEYS } from './keys.js';
import { MEMBERSHIP } from './membership.js';
import { MISTAKES } from './mistakes.js';
import { PAIRS } from './pairs.js';
import type { Procedure } from './procedure.js';
import { PROXY } from './proxy.js';
import { RESTARTS } from './restarts.js';
import { ROLLOUTS } from './rollouts.js';
import { DIRECTORIES } from './directories.js';

/** Every procedure that a seed can select. */
export const PROCEDURES: readonly Procedure[] = [
  ...INSTALLATION,
  ...AUTO_INIT,
  ...RESTARTS,
  ...ROLLOUTS,
  ...MEMBERSHIP,
  ...BACKUPS,
  ...CONTINUOUS_BACKUP,
  ...KEYS,
  ...PROXY,
  ...ADMINISTRATION,
  ...MISTAKES,
  ...PAIRS,
  ...DIRECTORIES,
];
