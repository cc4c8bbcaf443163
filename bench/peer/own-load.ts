import type { Address } from '../../src/core/types/address.js';
import type { Generator } from '../generator.js';
import { cpu_us } from '../proc.js';
import { BenchError } from '../wait.js';
import type { PeerLoad, PeerResult } from './peer.js';

/** Cumulative CPU time of a system's processes by role, in microseconds. */
export interface PeerCpu {
  readonly leader: number;
  readonly followers: number;
}

/** A system that implements paxosd's client protocol. */
export interface LoadedPeer {
  readonly name: string;
  readonly servers: readonly Address[];
  readonly cpu: () => PeerCpu;
}

/** Loads another system with paxosd's load generator. */
export async function loadPeer(
  generator: Generator,
  { name, servers, cpu }: LoadedPeer,
  load: PeerLoad,
): Promise<PeerResult> {
  const all = (): PeerCpu & { generator: number } => ({ ...cpu(), generator: cpu_us(generator.pid) });
  const before = all();
  const { per_second, latency, totals } = await generator.run({ ...load, servers });
  const after = all();
  const { answered, sent } = totals;
  if (answered === 0) throw new BenchError(`${name} returned no responses`);
  const each = (what: keyof typeof after): number => (after[what] - before[what]) / answered;
  const cost = { leader: each('leader'), followers: each('followers'), generator: each('generator') };
  return { per_second, latency, errors: sent - answered, cost };
}
