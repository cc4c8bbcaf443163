import { tmpdir } from 'node:os';
import { setImmediate } from 'node:timers/promises';
import { expect } from 'chai';
import { BenchCluster } from '../../../../bench/cluster.js';
import { KeptCluster } from '../../../../bench/kept/cluster.js';
import { ProgramClient } from '../../../../bench/kept/program-client.js';
import { MAX_VALUE_COST } from '../../../../src/core/types/limits.js';
import { DEEP } from '../../../support/depth.js';
import { EmulatedLinks, PROFILES, type Profile } from '../support/emulated-links.js';
import { sameLog } from '../support/load.js';
import { Network } from '../support/namespaces.js';
import type { Rows, World } from '../support/rows.js';
import { expectSameTerm, others, STABLE_LEADER_FLAGS } from './support.js';

interface Case {
  readonly profile: Profile;
  readonly writers: number;
  readonly value_bytes: number;
  readonly writes_each: number;
  /** The limit on the bytes that are sent, relative to one copy of each value for each follower. */
  readonly most_copies: number;
}

const NARROW: Case = {
  profile: PROFILES.narrow,
  writers: 10,
  value_bytes: 16_000,
  writes_each: 10,
  most_copies: 1.4,
};

const LOSSY = { writers: 1, value_bytes: 60_000, most_copies: 1.8 };

const CASES: Record<string, Case> = {
  '5 Mbit/s': { ...NARROW, writers: 5, writes_each: 40 },
  '30 ms with 1% loss': { ...LOSSY, profile: PROFILES.lossy_regions, writes_each: 100 },
  '150 ms with 1% loss': { ...LOSSY, profile: PROFILES.lossy_world, writes_each: 25 },
};

/** The greetings, Heartbeats and the link probes' handshakes from one node to another, while the log grows. */
const BACKGROUND_BYTES_PER_MS = 7;

interface Variant {
  readonly nodes: number;
  readonly default_times: boolean;
  readonly client_round_trip_ms?: number;
}

/** Checks the bytes and the term under load, and then that a failover under the same load loses nothing. */
async function run({ start }: World, load: Case, variant: Variant): Promise<void> {
  const { nodes, default_times, client_round_trip_ms } = variant;
  const { all, network } = await start({
    nodes,
    default_times,
    flags: default_times ? [] : STABLE_LEADER_FLAGS,
  });
  const links = await EmulatedLinks.start(network, tmpdir());
  const clients = Array.from({ length: load.writers }, () => all.client());
  const acknowledged = new Set<string>();
  const write = async (phase: string, count: number): Promise<void> => {
    const writers = clients.map(async (client, writer) => {
      for (let i = 0; i < count; i++) {
        const value = `${phase} ${writer} ${i} `.padEnd(load.value_bytes, 'x');
        await client.request(value, { timeout_ms: 60_000 });
        acknowledged.add(value);
      }
    });
    await Promise.all(writers);
  };
  // This logs a configuration entry, as an application's version would. Votes then omit long values.
  await all.client().request('x'.repeat(MAX_VALUE_COST + 1));
  await write('connecting', 2);

  const leader = await all.leader();
  await links.set({ ...load.profile, client_round_trip_ms }, all.nodes.indexOf(leader));
  // A request that waits for a second, as on a busy machine, starts a link trial. Its megabytes are no copies.
  const before_bytes = await links.messageBytes();
  const from_ms = performance.now();
  await expectSameTerm(leader, () => write('steady', load.writes_each));
  // A distant client's request and its echoed response pass the emulator too.
  const paths = nodes - 1 + (client_round_trip_ms === undefined ? 0 : 2);
  const needed_bytes = paths * load.writers * load.writes_each * load.value_bytes;
  const background_bytes = nodes * (nodes - 1) * BACKGROUND_BYTES_PER_MS * (performance.now() - from_ms);
  const sent_bytes = (await links.messageBytes()) - before_bytes - background_bytes;
  expect(sent_bytes / needed_bytes, 'copies').to.be.below(load.most_copies);

  const during_failover = write('failover', 2);
  await leader.kill();
  await during_failover;
  const logged = new Set((await sameLog(all, others(all, leader))).map(({ value }) => value));
  expect([...acknowledged].filter((value) => !logged.has(value))).to.have.length(0);
}

const VARIANTS: Record<string, Variant> = {
  'three nodes': { nodes: 3, default_times: true },
  'five nodes': { nodes: 5, default_times: true },
  'distant clients': { nodes: 3, default_times: true, client_round_trip_ms: 50 },
};

/** Replicates an upload of this size with `--keep DIR` beside small writes, and expects no failover and no election. */
async function upload(profile: Profile, bytes: number): Promise<void> {
  const network = await Network.create(3);
  const links = await EmulatedLinks.start(network, tmpdir());
  const places = network.hosts.map((host) => ({ ...host, directory: tmpdir() }));
  const cluster = await KeptCluster.start({
    freshCluster: (_nodes, options) =>
      BenchCluster.start({ ...options, nodes: 3, places, directory: tmpdir() }),
  });
  const before = await cluster.placement();
  const round = (await cluster.roles()).status.promised_round;
  const { front, node } = before.primary;
  const host = node.address.address;
  const [writer, uploader] = await Promise.all([1, 2].map(() => ProgramClient.open(front, undefined, host)));
  await links.set(
    profile,
    places.findIndex(({ address }) => address === host),
  );
  const uploaded = uploader!.ask(`files/1/${bytes}`);
  const isUploaded = (): Promise<boolean> => Promise.race([uploaded.then(() => true), setImmediate(false)]);
  while (!(await isUploaded())) await writer!.ask('write');
  expect((await cluster.roles()).status.promised_round, 'the round').to.equal(round);
  expect((await cluster.placement()).epoch, 'the epoch').to.equal(before.epoch);
}

const UPLOADS: Record<string, [Profile, bytes: number]> = {
  '5 Mbit/s': [PROFILES.narrow, 6e6],
  '5 Mbit/s with queues of one second': [PROFILES.bloated, 6e6],
  '30 ms with 1% loss': [PROFILES.lossy_regions, 6e6],
  '150 ms with 1% loss': [PROFILES.lossy_world, 2e6],
};

const upload_rows = Object.entries(UPLOADS).map(([links, [profile, bytes]]): [string, Rows[string]] => [
  `row 87: an upload with --keep causes no election at ${links}`,
  () => upload(profile, bytes),
]);

/** These use the default timeouts, which need an idle machine. */
const deep_rows = Object.entries(CASES).flatMap(([links, load]) =>
  Object.entries(VARIANTS).map(([name, variant]): [string, Rows[string]] => [
    `row 87: long values cause no needless bytes and no election at ${links}, with ${name}`,
    (world) => run(world, load, variant),
  ]),
);

export const rows: Rows = {
  'row 87: long values cause no needless bytes and no election on a narrow link': (world) =>
    run(world, NARROW, { nodes: 3, default_times: false }),
  ...(DEEP && Object.fromEntries([...deep_rows, ...upload_rows])),
};
