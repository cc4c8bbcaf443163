/** The networks and loads of the measurement `networks`, and the results that its process reports. */
import { PROFILES, type Profile } from '../../test/system/faults/support/emulated-links.js';
import type { Load } from '../peer/turns.js';

/** The link profiles, by their names in the report. */
export const NETWORKS = {
  zones: PROFILES.zones,
  regions: PROFILES.regions,
  'regions, 1% loss': PROFILES.lossy_regions,
  'continents, 1% loss': PROFILES.lossy_world,
  'one near follower, 1% loss': PROFILES.one_near_follower,
  'home, 20 Mbit/s': PROFILES.home,
  'home, 5 Mbit/s': PROFILES.narrow,
} satisfies Record<string, Profile>;

export type NetworkName = keyof typeof NETWORKS;

export interface Cell {
  readonly network: NetworkName;
  readonly name: string;
  readonly load: Load;
  /** The duration of its turn, relative to the usual one. Random loss needs a longer turn. */
  readonly length: number;
}

function writers(clients: number, kilobytes: number): Pick<Cell, 'name' | 'load'> {
  return {
    name: `${clients} × write of ${kilobytes} kB`,
    load: { clients, in_flight: 1, value_bytes: 1_000 * kilobytes, reads: false },
  };
}

const SMALL = { clients: 1, in_flight: 1, value_bytes: 64, reads: false };
const ONE = { name: '1 × small write', load: SMALL };
const MANY = { name: '50 × small write', load: { ...SMALL, clients: 50, pause_ms: 50 } };
const READERS = { name: '50 × read', load: { ...MANY.load, reads: true } };

export const CELLS: readonly Cell[] = [
  { network: 'zones', ...ONE, length: 0.5 },
  { network: 'regions', ...ONE, length: 0.5 },
  { network: 'regions', ...MANY, length: 0.5 },
  { network: 'regions', ...READERS, length: 0.5 },
  { network: 'one near follower, 1% loss', ...MANY, length: 1 },
  { network: 'regions, 1% loss', ...writers(1, 60), length: 2 },
  { network: 'continents, 1% loss', ...writers(1, 60), length: 3 },
  { network: 'home, 20 Mbit/s', ...writers(20, 4), length: 1 },
  { network: 'home, 20 Mbit/s', ...writers(20, 60), length: 1 },
  { network: 'home, 5 Mbit/s', ...writers(20, 16), length: 2 },
];

export const FAILOVER_NETWORK: NetworkName = 'regions';

/** A `--keep` cluster gets small writes on these. */
export const KEPT_NETWORKS: readonly NetworkName[] = ['zones', 'regions', 'regions, 1% loss'];

export interface CellResult {
  readonly per_s: number;
  readonly p50_ms: number;
  readonly p99_ms: number;
  /** The bytes between the nodes, relative to one copy of each value for each follower. */
  readonly copies: number;
  readonly has_election: boolean;
  /** If a request has failed, there are no figures. */
  readonly error?: string | undefined;
}

export interface SystemResults {
  /** In the order of `CELLS`. */
  readonly cells: readonly CellResult[];
  readonly failovers_ms: readonly number[];
  /** In the order of `KEPT_NETWORKS`; empty if the system is not measured with `--keep`. */
  readonly kept: readonly Pick<CellResult, 'per_s' | 'p50_ms' | 'p99_ms'>[];
}

/** The argument of `process.ts`, as JSON. */
export interface Job {
  /** The etcd program, or the `paxosd.js` of a checkout. */
  readonly system: { readonly etcd: string } | { readonly script: string; readonly has_key: boolean };
  readonly has_kept: boolean;
  readonly generator: string;
  readonly directory: string;
  readonly turn_ms: number;
  readonly warm_up_ms: number;
  readonly failovers: number;
}
