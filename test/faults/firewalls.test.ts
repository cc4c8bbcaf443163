import { isOnPath } from '../support/process.js';
import { rows } from './network/firewalls.js';
import { describeRows } from './support/rows.js';

describeRows(
  'faults: a firewall on one machine',
  import.meta.resolve('./network/firewalls.js'),
  rows,
  ['python3', 'strace'].every(isOnPath) ? undefined : 'no python3 or strace',
);
