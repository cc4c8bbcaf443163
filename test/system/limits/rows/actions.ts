import { expect } from 'chai';
import type { TestNode } from '../../../support/cluster.js';
import { eventually } from '../../../support/process.js';
import { errorCode } from '../../../support/process-wire.js';
import { MIB, times, type Row } from '../row.js';
import type { Service } from '../service.js';

type Kind = 'alarms' | 'calls';

const PER_RESPONSE = 256;

/** The default of `--max-pending-bytes`. */
const MAX_PENDING_BYTES = 64 * MIB;

/** An action counts 256 bytes and its value. A call also counts its name. */
const ACTION_BYTES: Readonly<Record<Kind, number>> = { alarms: 256 + 7, calls: 256 + 7 + 1 };

/** Enough to load and index all actions on a busy machine. */
const STEP_TIMEOUT_MS = 180_000;

/** Each poll costs the nodes CPU time, which counts for the row. */
const POLL_MS = 500;

/** Writes until every node has a snapshot with all actions. */
async function snapshot(service: Service): Promise<void> {
  const { cluster } = service;
  const client = cluster.client();
  const { entry } = await client.request('last');
  const hasSnapshot = async (node: TestNode): Promise<boolean> =>
    ((await node.status())?.snapshots?.kept.at(-1)?.entry ?? 0) > entry;
  // A snapshot is due after 64 to 96 MiB of log.
  for (let i = 0; i < 100; i++) await client.request('x'.repeat(MIB));
  for (const node of cluster.nodes) {
    await eventually(`a snapshot at ${node.name}`, async () => (await hasSnapshot(node)) || undefined, {
      timeout_ms: STEP_TIMEOUT_MS,
      poll_ms: POLL_MS,
    });
  }
}

async function untilAllReady(service: Service): Promise<void> {
  for (const node of service.cluster.running) {
    await node.until('readiness', ({ ready }) => ready, STEP_TIMEOUT_MS);
  }
  await service.expectServing();
}

/** The leader tracks each call, which it does gradually after its election. */
async function untilTracked(service: Service, kind: Kind, count: number): Promise<void> {
  const isTracked = async (): Promise<true | undefined> => {
    const status = await (await service.cluster.leader()).status();
    return ((kind === 'alarms' ? status?.alarms?.open : status?.calls?.count) ?? 0) >= count || undefined;
  };
  await eventually(`${count} ${kind}`, isTracked, { timeout_ms: STEP_TIMEOUT_MS, poll_ms: POLL_MS });
  await service.expectServing();
}

async function runLifecycle(service: Service, kind: Kind, count: number): Promise<void> {
  const { cluster } = service;
  const client = cluster.client();
  await times(Math.ceil(count / PER_RESPONSE), async (i) => {
    const first = i * PER_RESPONSE;
    const { value } = await client.request(`${kind} ${first} ${Math.min(PER_RESPONSE, count - first)}`);
    expect(value).to.equal('ok');
  });
  await untilTracked(service, kind, count);
  await service.endPhase('filling');

  await snapshot(service);
  await service.endPhase('snapshot');

  const audit = await cluster.command('audit', '--ask', service.leader.name);
  expect(audit.code, audit.stdout + audit.stderr).to.equal(0);
  await service.expectServing();
  await service.endPhase('audit');

  await service.leader.kill();
  service.expected_elections++;
  await untilAllReady(service);
  await untilTracked(service, kind, count);
  await service.endPhase('failover');

  // A stopping leader may transfer its role, and the restarted cluster elects one.
  const before = service.elections;
  await service.stopNodes();
  service.expected_elections += service.elections - before + 1;
  await service.startNodes('--call', 'c=true');
  await untilAllReady(service);
  // Some calls complete, now that they have a target.
  await untilTracked(service, kind, 0.9 * count);
  await service.endPhase('start');
}

function pendingRow(kind: Kind): Row {
  const limit = Math.floor(MAX_PENDING_BYTES / ACTION_BYTES[kind]);
  return {
    name: `actions: pending ${kind}`,
    limit,
    blocks_writes: true,
    reach: (service, count) => runLifecycle(service, kind, count),
    async exceed(service) {
      const raw = await service.session();
      // Alarms, because calls would complete and make room again.
      for (let no = 1; no <= limit / PER_RESPONSE; no++) {
        const response = await raw.request(no, `alarms ${limit + no * PER_RESPONSE} ${PER_RESPONSE}`).next();
        if (errorCode(response) === undefined) continue;
        expect(response.error).to.match(/^overloaded: .*--max-pending-bytes/);
        return;
      }
      expect.fail('no write was refused');
    },
  };
}

async function responseTo(service: Service, value: string): Promise<string | undefined> {
  const raw = await service.session();
  return (await raw.request(1, value).next()).value;
}

export const ACTION_ROWS: readonly Row[] = [
  {
    name: 'actions: per response',
    limit: PER_RESPONSE,
    async reach(service, count) {
      const responses = await times(64, (i) => responseTo(service, `alarms ${i * count} ${count}`));
      expect(new Set(responses)).to.eql(new Set(['ok']));
      await untilTracked(service, 'alarms', 64 * count);
    },
    async exceed(service) {
      expect(await responseTo(service, `alarms 0 ${PER_RESPONSE + 1}`)).to.match(/^refused: .*256/);
    },
  },
  {
    name: 'actions: bytes of a value',
    limit: MIB,
    async reach(service, bytes) {
      for (let i = 0; i < 16; i++) expect(await responseTo(service, `alarm-of ${bytes - i}`)).to.equal('ok');
      await untilTracked(service, 'alarms', 16);
    },
    async exceed(service) {
      expect(await responseTo(service, `alarm-of ${MIB + 1}`)).to.match(/^refused: .*1,?048,?576/);
    },
  },
  pendingRow('alarms'),
  pendingRow('calls'),
];
