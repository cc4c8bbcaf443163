import { expect } from 'chai';
import { setImmediate as turn } from 'node:timers/promises';
import { encodeKvRequest } from '../../../clients/typescript/index.js';
import { LOOPBACK } from '../../support/cluster-ports.js';
import { useClusters } from '../../support/cluster-hooks.js';
import type { Cluster, TestNode } from '../../support/cluster.js';
import { eventually } from '../../support/process.js';
import { errorCode, RawUdp, type Place, type RawClient } from '../../support/process-wire.js';
import { expectSameTerm, STABLE_LEADER_FLAGS } from './network/support.js';
import { examples, manyOf, type Rename } from './support/corpus.js';
import { checkedTitle } from './support/porcupine.js';
import { expectConsistent, load } from './support/load.js';
import { deep, FAULTS_TIMEOUT_MS, itSlow } from '../../support/depth.js';
import { descriptors, residentBytes } from './support/watch.js';

/** The corpus has about 22,000 cases, and then repeats with other bit flips. */
const CASES = deep(8_000, 1_000_000);

/** The cases sent before the memory baseline is taken, to exclude normal growth. */
const WARM_UP = deep(3_000, 50_000);

const SEED = Number(process.env['SEED'] ?? 1);

/** Allows for late garbage collection and for retained client requests. */
const MAX_GROWTH_BYTES = 64 * 1024 * 1024;

/** Allows for a status connection and a journal segment. */
const MAX_MORE_DESCRIPTORS = 8;

/** Lines written before any response is read. Their responses fit in a node's buffer for a slow reader. */
const BATCH = 200;

const MAX_DATAGRAM_BYTES = 65_507;

/** Above the node's connection limit. */
const SLOW_CONNECTIONS = 60;
const LIMITS = ['--max-connections', '50', '--idle-ms', '1500'];

/** The number of queries in a single write. */
const IN_ONE_SEGMENT = 1_000;

const QUERY = { type: 7, request: { noset: true, entry: 0 } };

interface Usage {
  readonly pid: number;
  readonly bytes: number;
  readonly open: number;
}

function usageOf(nodes: readonly TestNode[]): Usage[] {
  return nodes.map((node) => ({
    pid: node.process.pid,
    bytes: residentBytes(node),
    open: descriptors(node),
  }));
}

/** Expects the same processes, with about the same memory use and number of descriptors. */
async function expectFlat(nodes: readonly TestNode[], before: readonly Usage[]): Promise<void> {
  for (const [i, node] of nodes.entries()) {
    const { pid, bytes, open } = before[i]!;
    expect([node.running, node.process.pid]).to.eql([true, pid]);
    expect(residentBytes(node) - bytes, 'growth in bytes').to.be.below(MAX_GROWTH_BYTES);
    await eventually('no more descriptors', () =>
      descriptors(node) <= open + MAX_MORE_DESCRIPTORS ? true : undefined,
    );
  }
}

/** Expects no terminal control characters in the logs. */
function expectPlainLogs(nodes: readonly TestNode[]): void {
  for (const node of nodes) {
    // oxlint-disable-next-line no-control-regex -- It is what is looked for.
    expect(node.process.stderr).to.not.match(/[\u0000-\u0009\u000b-\u001f\u007f-\u009f]/);
  }
}

/** Rewrites the sender of each message to one of `nodes` in turn. */
function withSenders(nodes: readonly Place[]): Rename {
  let next = 0;
  return (text) => {
    const { address, port } = nodes[next++ % nodes.length]!;
    return text
      .replace(/"fromaddress": ?"[^"]*"/, `"fromaddress":"${address}"`)
      .replace(/"fromport": ?"[^"]*"/, `"fromport":"${port}"`);
  };
}

/**
 * Sends the lines and then a query that marks their end. Expects only errors before its response, and returns their
 * count.
 */
async function sendLines(raw: RawClient, lines: readonly Uint8Array[]): Promise<number> {
  const before = raw.all.length;
  for (const line of lines) raw.write(line).write('\n');
  raw.send(QUERY);
  await raw.until('the response after a batch', () => raw.all.at(-1)?.type === 8);
  const answers = raw.all.slice(before, -1);
  for (const answer of answers) expect(errorCode(answer), JSON.stringify(answer)).to.be.a('string');
  return answers.length;
}

describe(checkedTitle('faults: bytes'), function () {
  this.timeout(FAULTS_TIMEOUT_MS);
  const cluster = useClusters();

  /** Starts a cluster under load that has committed entry 0, which `QUERY` reads. */
  async function busy(
    nodes: number,
    flags: readonly string[] = [],
  ): Promise<{ all: Cluster; work: ReturnType<typeof load> }> {
    const all = await cluster({ nodes, app: 'kvapp', flags: [...STABLE_LEADER_FLAGS, ...flags] });
    const work = load(all);
    await work.more(100);
    await all.leader();
    return { all, work };
  }

  itSlow(
    `rows 65 to 72 and 79: each of ${CASES} malformed client lines gets an error, without an election or a leak`,
    async () => {
      const { all, work } = await busy(3);
      const leader = await all.leader();
      let before: Usage[] = [];
      let [sent, refused] = [0, 0];
      await expectSameTerm(leader, async () => {
        let lines: Uint8Array[] = [];
        let batch = 0;
        const flush = async (): Promise<void> => {
          // A node immediately closes a connection that does not start with an object.
          const raw = (await all.connect(all.nodes[batch++ % 3]!)).send({});
          refused += await sendLines(raw, lines);
          raw.close();
          lines = [];
          if (before.length === 0 && sent >= WARM_UP) before = usageOf(all.nodes);
        };
        for (const bytes of manyOf(CASES, SEED)) {
          // A line feed would split the input, and a blank line gets no response.
          if (bytes.includes(0x0a) || Buffer.from(bytes).toString().trim() === '') continue;
          sent++;
          if (lines.push(bytes) === BATCH) await flush();
        }
        await flush();
        await work.more(100);
      });
      expect(sent).to.be.above(CASES * 0.9);
      expect(refused, 'error responses').to.be.at.least(sent);
      await expectFlat(all.nodes, before);
      expectPlainLogs(all.nodes);
      await expectConsistent(all, work);
    },
  );

  itSlow(
    `rows 65 to 73, 77 and 79: ${CASES} malformed datagrams from a peer's address are dropped, without an election or a leak`,
    async () => {
      const { all, work } = await busy(4);
      const { leader, followers } = await all.roles();
      const [peer] = followers;
      const alive = all.nodes.filter((node) => node !== peer);
      await peer!.kill();
      const peer_socket = await RawUdp.bind(peer!);
      const victim = await RawUdp.bind({ address: LOOPBACK, port: '0' });
      // The datagrams claim to be from the real sender, from another node, or from a non-member.
      const names = withSenders([peer!, leader, { address: LOOPBACK, port: String(victim.port) }]);
      let before: Usage[] = [];
      let sent = 0;
      await expectSameTerm(leader, async () => {
        for (const bytes of manyOf(CASES, SEED, names)) {
          if (bytes.length > MAX_DATAGRAM_BYTES) continue;
          const doubled = sent % 50 === 0 && 2 * bytes.length < MAX_DATAGRAM_BYTES;
          await peer_socket.send(
            alive[sent % 3]!,
            doubled ? Buffer.concat([bytes, Buffer.from('\n'), bytes]) : bytes,
          );
          if (++sent === WARM_UP) before = usageOf(alive);
          if (sent % BATCH === 0) await turn();
        }
        // Send valid messages, including Done, with a forged sender.
        const others = withSenders([leader, { address: LOOPBACK, port: String(victim.port) }]);
        for (const text of examples('valid')) {
          const forged = others(text);
          for (const node of alive) if (forged.includes('"fromport"')) await peer_socket.send(node, forged);
        }
        await work.more(100);
      });
      for (const node of alive) {
        // The receive buffer of a busy node may overflow, so not every datagram is counted.
        const counted = await node.until(
          'them',
          ({ refused }) => (refused['datagram-malformed'] ?? 0) > sent / 30,
        );
        expect(counted.refused['datagram-forged']).to.be.above(0);
      }
      await expectFlat(alive, before);
      expectPlainLogs(alive);
      const answers = peer_socket.received.flatMap((text) => text.split('\n'));
      expect(answers.filter((text) => /"type":(2|3|5)\b/.test(text))).to.eql([]);
      expect(victim.received, 'datagrams sent to a forged sender address').to.eql([]);
      await Promise.all([peer_socket.close(), victim.close()]);
      await peer!.start();
      await expectConsistent(all, work);
    },
  );

  itSlow(
    'row 74: requests are answered when split at any byte, and when 1,000 arrive in one write',
    async () => {
      const { all, work } = await busy(3);
      const leader = await all.leader();
      const put = encodeKvRequest({ op: 'put', key: 'ß😀', value: 'split' });
      const text = Buffer.from(
        `{"type":11}\r\n${JSON.stringify({ type: 7, request: { no: 1, value: put } })}`,
      );
      const sessions = new Set<number>();
      for (let cut = 1; cut < text.length; cut++) {
        const raw = await all.connect(leader);
        raw.write(text.subarray(0, cut));
        await turn();
        raw.write(text.subarray(cut));
        const [hello, answer] = await raw.take(2);
        expect([hello!.type, answer!.type]).to.eql([10, 8]);
        sessions.add(hello!.request!.id!);
        raw.close();
      }
      expect(sessions.size).to.equal(text.length - 1);
      const raw = await all.connect(leader);
      raw.write(`${JSON.stringify(QUERY)}\n`.repeat(IN_ONE_SEGMENT));
      const types = (await raw.take(IN_ONE_SEGMENT)).map((answer) => errorCode(answer) ?? answer.type);
      expect(types.filter((type) => type === 8)).to.have.length.above(0);
      expect(types.filter((type) => type !== 8 && type !== 'too-many-requests')).to.eql([]);
      raw.close();
      await work.more(50);
      await work.stop();
    },
  );

  itSlow(
    `row 75: ${SLOW_CONNECTIONS} slow connections and many aborted ones are closed without a leak`,
    async () => {
      const { all, work } = await busy(3, LIMITS);
      const leader = await all.leader();
      const before = usageOf([leader]);
      const slow = await Promise.all(Array.from({ length: SLOW_CONNECTIONS }, () => all.connect(leader)));
      const endless = setInterval(() => {
        for (const raw of slow) if (raw.over === undefined) raw.write('{"type":7,');
      }, 100);
      try {
        await Promise.all(slow.map((raw) => raw.ended()));
      } finally {
        clearInterval(endless);
      }
      const codes = slow.map((raw) => errorCode(raw.all.at(-1) ?? {}));
      expect(codes.filter((code) => code === 'too-many-connections')).to.have.length.above(0);
      for (const code of codes) {
        expect(code).to.be.oneOf(['too-many-connections', 'idle', 'line-too-long', 'malformed', undefined]);
      }
      for (let i = 0; i < 10 * SLOW_CONNECTIONS; i++) (await all.connect(leader)).write('{').close();
      await work.more(50);
      await expectFlat([leader], before);
      await expectConsistent(all, work);
    },
  );
});
