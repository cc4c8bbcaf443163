import { isOnPath } from '../../support/process.js';
import { rows as haproxy } from './deployment/haproxy.js';
import { rows as keepalived } from './deployment/keepalived.js';
import { EVERY } from '../../support/depth.js';
import { describeRows } from './support/rows.js';

function missing(...programs: readonly string[]): string | undefined {
  const program = ['python3', ...programs].find((name) => !isOnPath(name));
  return program && `no ${program}`;
}

if (EVERY) {
  const url = (name: string): string => import.meta.resolve(`./deployment/${name}.js`);
  // keepalived runs its checks as another user.
  const notRoot = process.getuid?.() === 0 ? undefined : 'not root';
  describeRows('deployment: HAProxy', url('haproxy'), haproxy, missing('haproxy'));
  describeRows(
    'deployment: keepalived',
    url('keepalived'),
    keepalived,
    missing('keepalived', 'curl') ?? notRoot,
  );
}
