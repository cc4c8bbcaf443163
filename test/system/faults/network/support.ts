import { expect } from 'chai';
import type { Cluster, TestNode } from '../../../support/cluster.js';
import { eventually } from '../../../support/process.js';
import type { Load } from '../support/load.js';
import { deep } from '../../../support/depth.js';

/** Timeouts that prevent spurious elections on a busy machine. */
export const STABLE_LEADER_FLAGS = ['--heartbeat-ms', '100', '--leader-timeout-ms', '800'];

/** The duration of several elections with the usual test timeouts. */
const STABLE_MS = deep(1_500, 5_000);

/** Several times the longest election backoff. */
const STABILIZE_TIMEOUT_MS = 40_000;

/** The host indices of these nodes. */
export function indicesOf(all: Cluster, nodes: readonly TestNode[]): number[] {
  return nodes.map((node) => all.nodes.indexOf(node));
}

export function others(all: Cluster, ...but: readonly TestNode[]): TestNode[] {
  return all.nodes.filter((node) => !but.includes(node));
}

/** Expects that the leader keeps its role and round while the callback runs. */
export async function expectSameTerm(leader: TestNode, action: () => Promise<void>): Promise<void> {
  const before = await leader.until('its status', () => true);
  await action();
  const after = await leader.until('its status', () => true);
  const term = ({ role, promised_round }: typeof before): object => ({ role, promised_round });
  expect(term(after)).to.eql(term(before));
}

/**
 * Waits until one of `among` has been the only leader, in one round, for `STABLE_MS`, and then for further responses.
 */
export async function expectStableLeader(among: readonly TestNode[], work: Load): Promise<void> {
  let since_ms = performance.now();
  let last = '';
  await eventually(
    'a stable leader',
    async () => {
      const found = await Promise.all(among.map((node) => node.status()));
      const terms = found.flatMap((status) =>
        status?.role === 'leader' ? [`${status.address} at ${status.promised_round}`] : [],
      );
      const now = terms.join(', ');
      if (now !== last || terms.length !== 1) since_ms = performance.now();
      last = now;
      return performance.now() - since_ms > STABLE_MS ? true : undefined;
    },
    { timeout_ms: STABILIZE_TIMEOUT_MS, seen: () => last },
  );
  await work.more(50);
}
