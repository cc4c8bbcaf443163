import { isOnPath } from '../../support/process.js';
import { rows, skipped } from './partial/matrix.js';
import { describeRows } from './support/rows.js';

const missing = ['python3', 'strace', 'promtool'].find((program) => !isOnPath(program));
const partly =
  skipped.length === 0 ? '' : ` (${skipped.length} cells skipped: they need root, cgroups v1 or minio)`;

describeRows(
  `faults: the others serve and report a machine that half works${partly}`,
  import.meta.resolve('./partial/matrix.js'),
  rows,
  missing && `no ${missing}`,
);
