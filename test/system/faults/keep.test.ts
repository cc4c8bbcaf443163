import { lacksPrograms } from '../../support/skipping.js';
import { rows } from './keep/kills.js';
import { describeRows } from './support/rows.js';

describeRows(
  'faults: a replicated program keeps a linearizable history',
  import.meta.resolve('./keep/kills.js'),
  rows,
  lacksPrograms('python3'),
);
