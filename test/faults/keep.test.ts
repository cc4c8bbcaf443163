import { isOnPath } from '../support/process.js';
import { rows } from './keep/kills.js';
import { describeRows } from './support/rows.js';

describeRows(
  'faults: a replicated program keeps a linearizable history',
  import.meta.resolve('./keep/kills.js'),
  rows,
  isOnPath('python3') ? undefined : 'no python3',
);
