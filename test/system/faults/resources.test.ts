import { expect } from 'chai';
import { spawnSync } from 'node:child_process';
import { readFile } from 'node:fs/promises';
import { setTimeout as pause } from 'node:timers/promises';
import type { Cluster, TestNode } from '../../support/cluster.js';
import { useClusters } from '../../support/cluster-hooks.js';
import { eventually } from '../../support/process.js';
import { RawClient } from '../../support/process-wire.js';
import { preloadEnvironment } from './support/preload-environment.js';
import { checkedTitle } from './support/porcupine.js';
import { expectAlive, expectInLog, expectConsistent, load, sameLog } from './support/load.js';
import { deep, EVERY, FAULTS_TIMEOUT_MS, itSlow } from '../../support/depth.js';
import { itSlowUnless, itUnless, lacksPrograms } from '../../support/skipping.js';

const BETWEEN = 30;
const DAY_MS = 24 * 60 * 60 * 1000;

/** About the size of the values and responses that a node may retain (spec.md, section 15). */
const HEAP_MIB = 96;
/** Enough for the nodes to run out of memory one after another and restart. */
const REVIVAL_MS = 60_000;

const MAX_RESIDENT_MIB = 400;
const FLOODERS = 16;
/** Each is close to the maximum value size; together they exceed the heap. */
const REQUESTS_PER_FLOODER = 20;
/** How long the flooding connections stay open. */
const FLOOD_MS = 1_000;
const FLOOD_ROUNDS = deep(1, 40);

/** Leaves about 130 connection slots for clients and a dozen for HTTP. */
const DESCRIPTORS = 290;
/** Enough for a busy machine to fill a segment, which takes a few dozen requests. */
const END_TIMEOUT_MS = 60_000;
/** Fewer than any process has open. */
const LOWEST_DESCRIPTORS = 3;
/** Connections per node, more than it has descriptors. */
const STORM = 320;
/** Small segments make the journal open new files constantly. */
const SEGMENT_BYTES = 16 * 1024;

describe(checkedTitle('faults: clocks, memory and descriptors'), function () {
  this.timeout(FAULTS_TIMEOUT_MS);
  const cluster = useClusters();

  itSlow(
    'row 10: wall clocks that jump forward and back by a day cause no election or inconsistency',
    async () => {
      const all = await cluster({
        nodes: 3,
        app: 'kvapp',
        // Prevents spurious elections on a busy machine.
        flags: ['--heartbeat-ms', '100', '--leader-timeout-ms', '1000'],
        env: preloadEnvironment({ FAULT_CLOCK: String(DAY_MS) }),
      });
      const leader = await all.leader();
      const { promised_round } = (await leader.status())!;
      const work = load(all);
      await work.more(deep(400, 10_000), FAULTS_TIMEOUT_MS);
      await expectConsistent(all, work);
      for (const node of all.nodes) {
        const times = node.process.log().map(({ time }) => Number(time));
        for (const time of times) expect(Math.abs(time - Date.now()), 'the clock').to.be.above(0.9 * DAY_MS);
        expect((await node.status())!.promised_round).to.equal(promised_round);
      }
      expect((await all.leader()).name).to.equal(leader.name);
    },
  );

  /** The peak resident memory of a node, in MiB. */
  async function peak_mib(node: TestNode): Promise<number> {
    const status = await readFile(`/proc/${node.process.pid}/status`, 'latin1').catch(() => '');
    return Number(/VmHWM:\s+(\d+) kB/.exec(status)?.[1] ?? 0) / 1024;
  }

  /** Opens connections that send large requests and never read. A node may disconnect them. */
  async function flood(all: Cluster): Promise<void> {
    const value = 'x'.repeat(60_000);
    const line = (no: number): string => `${JSON.stringify({ type: 7, request: { no, value } })}\n`;
    const connections: RawClient[] = [];
    for (const node of all.running) {
      for (let i = 0; i < FLOODERS; i++) {
        const raw = await RawClient.connect(node, { reading: false }).catch(() => undefined);
        if (raw === undefined) continue;
        connections.push(raw);
        raw.write('{"type":11}\n');
        for (let no = 1; no <= REQUESTS_PER_FLOODER; no++) raw.write(line(no));
      }
    }
    await pause(FLOOD_MS);
    for (const raw of connections) raw.close();
  }

  itSlow(
    `row 11: flooded nodes with a heap of ${HEAP_MIB} MiB stay within bounded memory, or abort and recover`,
    async () => {
      const all = await cluster({
        nodes: 3,
        app: 'kvapp',
        // A new leader must first receive about 10 MB of accepted values while the disks are busy.
        flags: ['--heartbeat-ms', '300', '--leader-timeout-ms', '3000'],
        env: { NODE_OPTIONS: `--max-old-space-size=${HEAP_MIB}` },
      });
      const work = load(all);
      await work.more(BETWEEN);
      /** Checks the memory of running nodes. A dead node must have run out of memory, and is restarted. */
      const revive = async (): Promise<void> => {
        for (const node of all.nodes) {
          if (node.running) {
            expect(await peak_mib(node), `memory of ${node.name}`).to.be.below(MAX_RESIDENT_MIB);
          } else {
            expect((await node.process.ended).signal, node.process.stderr).to.equal('SIGABRT');
            await node.start();
          }
        }
      };
      for (let round = 0; round < FLOOD_ROUNDS; round++) {
        await flood(all);
        const goal = work.acknowledged.length + BETWEEN;
        const answered = async (): Promise<true | undefined> => {
          await revive();
          return work.acknowledged.length >= goal ? true : undefined;
        };
        await eventually('responses after the flood', answered, { timeout_ms: REVIVAL_MS });
      }
      await expectConsistent(all, work);
    },
  );

  const limited = itUnless(lacksPrograms('prlimit'));
  const itSlowWithPrlimit = itSlowUnless(lacksPrograms('prlimit'));

  /**
   * Opens more idle connections and partial HTTP requests than the node accepts. Returns a function that closes them.
   */
  async function storm(node: TestNode): Promise<() => void> {
    const begin = async (port: string): Promise<RawClient | undefined> => {
      const raw = await RawClient.connect({ address: node.address, port }).catch(() => undefined);
      if (port === node.http_port) raw?.write('POST /requests HTTP/1.1\r\ncontent-le');
      return raw;
    };
    const ports = Array.from({ length: STORM }, () => [node.port, node.http_port]).flat();
    const connections = await Promise.all(ports.map(begin));
    return () => {
      for (const raw of connections) raw?.close();
    };
  }

  limited(
    'row 13: nodes with a low descriptor limit keep opening journal segments during a connection flood',
    async () => {
      const flags = ['--heartbeat-ms', '100', '--leader-timeout-ms', '1000'];
      const all = await cluster({ nodes: 3, starting: [], segment_bytes: SEGMENT_BYTES, flags });
      for (const node of all.nodes) {
        await node.launchUnder(['prlimit', `--nofile=${DESCRIPTORS}:${DESCRIPTORS}`]).logged('started');
      }
      const leader = await all.leader();
      // A client that timed out and reconnected would find no free slot.
      const work = load(all, { echo: true, client: () => all.client({ silence_ms: 60_000 }) });
      await work.more(BETWEEN);
      for (let i = 0; i < deep(EVERY ? 2 : 1, 50); i++) {
        const ends = await Promise.all(all.nodes.map(storm));
        await work.more(4 * BETWEEN);
        for (const end of ends) end();
      }
      await expectAlive(all);
      await work.stop();
      expectInLog(await sameLog(all), work.acknowledged, work.refused);
      for (const node of all.nodes) {
        expect(node.process.log('failed')).to.eql([]);
        expect((await node.status())!.journal.begun).to.be.above(2);
      }
      expect(leader.running).to.equal(true);
    },
  );

  itSlowWithPrlimit(
    'row 13: a leader that runs out of descriptors exits with EMFILE without losing a write',
    async () => {
      const all = await cluster({ nodes: 3, segment_bytes: SEGMENT_BYTES });
      const leader = await all.leader();
      const work = load(all, { echo: true });
      await work.more(BETWEEN);
      const words = ['--pid', String(leader.process.pid), `--nofile=${LOWEST_DESCRIPTORS}:`];
      expect(spawnSync('prlimit', words).status).to.equal(0);
      await leader.process.over('its exit after failing to open a segment', END_TIMEOUT_MS);
      expect(await leader.process.ended).to.eql({ code: 1, signal: null });
      expect(leader.process.log('failed')[0]?.msg).to.contain('EMFILE');
      await work.more(BETWEEN);
      await leader.start();
      await work.more(BETWEEN);
      await work.stop();
      await expectAlive(all);
      expectInLog(await sameLog(all), work.acknowledged, work.refused);
    },
  );
});
