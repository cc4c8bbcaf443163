/** A running service, as `config derive` would find it. */
import type { RunningProcess } from '../../src/cli/derive/running-process.js';
import type { Properties, Unit } from '../../src/cli/derive/unit.js';

export const MAIN: RunningProcess = {
  pid: 42,
  name: 'shop',
  command: ['/bin/sh', 'expanded'],
  environment: [],
  user: 'shop',
  group: 'shop',
  umask: '0022',
  max_open_files: 1024,
  working_directory: '/',
  written_files: [],
  listeners: [{ host: '127.0.0.1', port: 3000 }],
  other_sockets: [],
  used_ports: [3000],
};

export function unitWith(properties: Properties, command = ['/bin/shop']): Unit {
  const assignments = Object.entries(properties).map(([name, value]) => ({
    name,
    value,
    section: 'Service',
  }));
  return { id: 'shop.service', properties, command, environment: [], start_pre: [], assignments };
}
