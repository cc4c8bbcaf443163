import { isOnPath } from '../../support/process.js';
import { rows as changes } from './network/changes.js';
import { rows as poweredOff } from './network/powered-off.js';
import { rows as frames } from './network/frames.js';
import { rows as links } from './network/links.js';
import { rows as narrow } from './network/narrow.js';
import { rows as partitions } from './network/partitions.js';
import { rows as sending } from './network/sending.js';
import { rows as wires } from './network/wires.js';
import { whyNoEmulator } from './support/emulated-links.js';
import { describeRows } from './support/rows.js';
import { STRACE } from './support/watch.js';

const noPython = isOnPath('python3') ? undefined : 'no python3';
const noStrace = STRACE ? undefined : 'no strace';

describeRows('faults: network partitions', import.meta.resolve('./network/partitions.js'), partitions);
describeRows(
  'faults: membership changes during partitions',
  import.meta.resolve('./network/changes.js'),
  changes,
);
describeRows('faults: powered-off machines', import.meta.resolve('./network/powered-off.js'), poweredOff);
describeRows('faults: links that drop IP fragments', import.meta.resolve('./network/frames.js'), frames);
describeRows('faults: flapping links and small MTUs', import.meta.resolve('./network/links.js'), links);
describeRows(
  'faults: packet loss, duplication and delay',
  import.meta.resolve('./network/wires.js'),
  wires,
  noPython,
);
describeRows(
  'faults: narrow and distant links',
  import.meta.resolve('./network/narrow.js'),
  narrow,
  whyNoEmulator(),
);
describeRows('faults: send errors', import.meta.resolve('./network/sending.js'), sending, noStrace);
