import { expect } from 'chai';
import { readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { Violation } from '../../support/violation.js';
import { expectLinearizable } from '../faults/support/history.js';
import type { Acknowledged } from '../faults/support/load.js';
import { checkedTitle } from '../faults/support/porcupine.js';
import { itSlow } from '../../support/depth.js';
import type { Cluster, LogEntry } from '../../support/cluster.js';
import { Audit, expectOnce } from './audit.js';
import type { SoakOptions } from './options.js';
import { hasStrace, soak } from './soak.js';

/** Enough for a few faults and their checks on a busy machine. */
const TEST_TIMEOUT_MS = 180_000;

const WITHOUT_STRACE = hasStrace() ? '' : ' (failing disks are skipped: no strace)';

/** The options of a short run. */
function small(changes: Partial<SoakOptions> = {}): SoakOptions {
  return {
    ...{ seed: Number(process.env['SEED'] ?? 1), nodes: 3, clients: 3, steady_per_s: 40 },
    ...{ periods: 1, period_ms: 10_000, faults_per_period: 6 },
    ...{ checkHistory: expectLinearizable, print: () => undefined },
    ...changes,
  };
}

function acknowledged(no: number, entry: number): Acknowledged {
  const value = JSON.stringify({ op: 'put', key: 'k', value: String(no) });
  const response = JSON.stringify({ ok: true, value: String(no) });
  return { value, answer: { id: 1, no, entry, value: response }, call: 0, return: 1 };
}

function logged(entry: number, no: number, value = String(no)): LogEntry {
  return { entry, id: 1, no, noset: false, value: JSON.stringify({ op: 'put', key: 'k', value }) };
}

/** A cluster of which only the logs matter. */
function withLogs(...logs: readonly (readonly LogEntry[])[]): Cluster {
  const nodes = logs.map((_, i) => ({ name: `node ${i}` }));
  const log = (node: { name: string }, end: number, first = 0): Promise<readonly LogEntry[]> =>
    Promise.resolve(logs[nodes.indexOf(node)]!.slice(first, end));
  return { nodes, log } as unknown as Cluster;
}

async function violation(run: () => unknown): Promise<string> {
  try {
    await run();
  } catch (error) {
    if (error instanceof Violation) return error.message;
    throw error;
  }
  return 'none';
}

describe('soak: the audit', () => {
  it('computes the responses from equal logs, and skips a repeated request', async () => {
    const get = { ...logged(4, 4), value: JSON.stringify({ op: 'get', key: 'k' }) };
    const log = [logged(0, 1), logged(1, 2), logged(2, 1, 'again'), logged(3, 3), get];
    const audit = new Audit();
    expect((await audit.read(withLogs(log, log), 2)).size).to.equal(2);
    const executed = await audit.read(withLogs(log, log), 5);
    expect([...executed.keys()]).to.eql(['1:3', '1:4']);
    expect(audit).to.include({ checked: 5, duplicates: 1 });
    expect(executed.get('1:4')?.response).to.equal('{"ok":true,"value":"3"}');
    expectOnce([acknowledged(3, 3)], executed);
    const cluster = withLogs(log);
    await audit.readAgain(cluster, cluster.nodes[0]!);
  });

  it('detects logs that differ, have a gap, change or shrink', async () => {
    const log = [logged(0, 1), logged(1, 2)];
    const other = [logged(0, 1), logged(1, 2, 'other')];
    expect(await violation(() => new Audit().read(withLogs(log, other), 2))).to.contain('logs differ');
    expect(await violation(() => new Audit().read(withLogs([log[0]!, logged(2, 2)]), 2))).to.contain('gap');
    const audit = new Audit();
    await audit.read(withLogs(log), 2);
    const changed = withLogs(other);
    expect(await violation(() => audit.readAgain(changed, changed.nodes[0]!))).to.contain('has changed');
    expect(await violation(() => audit.read(withLogs(log), 1))).to.contain('were chosen before');
  });

  it('detects a response that is duplicated or does not match the log', async () => {
    const executed = await new Audit().read(withLogs([logged(0, 1), logged(1, 2)]), 2);
    const good = acknowledged(1, 0);
    expect(await violation(() => expectOnce([good], executed))).to.equal('none');
    const wrong: readonly [Partial<Acknowledged>, string][] = [
      [{ answer: { ...good.answer, no: 7 } }, 'not in the log'],
      [{ answer: { ...good.answer, entry: 1 } }, 'executed by 0'],
      [{ value: 'something else' }, 'is logged as'],
      [{ answer: { ...good.answer, value: 'something else' } }, 'the log yields'],
    ];
    for (const [change, message] of wrong) {
      expect(await violation(() => expectOnce([{ ...good, ...change }], executed))).to.contain(message);
    }
    expect(await violation(() => expectOnce([good, good], executed))).to.contain('two requests');
  });
});

describe(`soak: a short run${WITHOUT_STRACE}`, function () {
  this.timeout(TEST_TIMEOUT_MS);

  itSlow(checkedTitle('passes all checks'), async () => {
    const printed: string[] = [];
    const totals = await soak(small({ periods: 2, period_ms: 5_000, print: (line) => printed.push(line) }));
    expect(totals.periods).to.have.length(2);
    const [period] = totals.periods;
    expect([...period!.faults.values()].reduce((sum, each) => sum + each, 0)).to.be.above(0);
    expect(period!.acknowledged).to.be.above(0);
    expect(printed.at(-1)).to.contain('each answer once, linearizable');
  });

  it('reports a violation, and keeps the logs of the nodes', async () => {
    const printed: string[] = [];
    const checkHistory = (): Promise<void> => Promise.reject(new Violation('injected violation'));
    const options = small({ checkHistory, period_ms: 1_000, print: (line) => printed.push(line) });
    expect(await violation(() => soak(options))).to.contain('injected violation');
    const directory = /are in (\S+)$/.exec(printed.at(-1) ?? '')?.[1] ?? '';
    expect(await readFile(join(directory, 'failure.txt'), 'utf8')).to.contain('injected violation');
    expect(await readFile(join(directory, 'output.log'), 'utf8')).to.contain('"code":"started"');
    await rm(directory, { recursive: true });
  });
});
