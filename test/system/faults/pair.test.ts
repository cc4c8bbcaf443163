import { MINIO } from '../../support/minio.js';
import { isOnPath } from '../../support/process.js';
import { rows } from './pair/failover.js';
import { describeRows } from './support/rows.js';

const missing = MINIO === undefined ? 'no minio' : isOnPath('python3') ? undefined : 'no python3';

describeRows(
  'faults: two machines with a tiebreaker',
  import.meta.resolve('./pair/failover.js'),
  rows,
  missing,
);
