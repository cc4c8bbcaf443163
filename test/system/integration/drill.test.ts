import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import type { DrillResult } from '../../../src/cli/drill/result.js';
import { commandLine } from '../../../src/cli/terminal/shell.js';
import type { ClusterView } from '../../../src/server/monitoring/cluster-view.js';
import { TEST_TIMEOUT_MS, useClusters, useSharedCluster } from '../../support/cluster-hooks.js';
import type { ClusterOptions } from '../../support/cluster.js';
import { itSlow } from '../../support/depth.js';
import { testToken } from '../../support/keyed.js';
import { eventually, paxosd, Program, PROJECT, runToEnd } from '../../support/process.js';
import { byRole, ProgramMachine, startAll, type Machines } from '../../support/program-machine.js';
import { needsPython } from '../../support/python.js';
import { lacksPrograms, skipIf } from '../../support/skipping.js';

class DrillMachine extends ProgramMachine {
  override readonly path = join(this.directory, 'data/');

  get command(): string[] {
    return ['python3', `${PROJECT}test/system/integration/drill_server.py`, `${this.port}`, this.path];
  }

  /** Waits until the node reports no problem. */
  healthyView(): Promise<ClusterView> {
    let view: ClusterView | undefined;
    const poll = async (): Promise<ClusterView | undefined> => {
      const { status, body } = await this.node.request('/cluster', { token: testToken() });
      if (status !== 200) return undefined;
      view = JSON.parse(body) as ClusterView;
      const is_ready = view.members.every(({ report }) => report?.ready === true);
      return is_ready && view.troubles.length === 0 ? view : undefined;
    };
    return eventually('a healthy cluster', poll, { poll_ms: 200, seen: () => view?.troubles });
  }
}

const CURL = "curl -sSf --noproxy '*'";
const CHECK = `${CURL} http://$PAXOSD_DRILL_ADDRESS/$PAXOSD_DRILL_ID`;

function drillCommand({ node }: DrillMachine, place: string, check = CHECK): string[] {
  const write = `${CURL} -X POST http://$PAXOSD_DRILL_ADDRESS/${place}/$PAXOSD_DRILL_ID`;
  return paxosd('drill', '--ask', node.name, '--yes', '--json', '--write', write, '--check', check);
}

async function drill(...words: Parameters<typeof drillCommand>): Promise<DrillResult & { code: unknown }> {
  const { code, stdout } = await runToEnd(drillCommand(...words), { timeout_ms: TEST_TIMEOUT_MS });
  return { code, ...(JSON.parse(stdout) as DrillResult) };
}

/** A drill refuses a cluster with a slow member, and a long timeout keeps a busy test machine from being one. */
function clusterOf(nodes: number): ClusterOptions {
  return { nodes, starting: [], default_times: true, flags: ['--leader-timeout-ms', '3000'] };
}

function needsTools(): void {
  needsPython();
  before(function () {
    skipIf(this, lacksPrograms('curl', 'script', 'setsid'));
  });
}

describe('integration: paxosd drill', function () {
  needsTools();
  this.timeout(TEST_TIMEOUT_MS);
  const cluster = useSharedCluster(() => clusterOf(3));
  let machines: Machines<DrillMachine>;
  let primary: DrillMachine;

  before(async () => {
    machines = await DrillMachine.on(cluster());
    await startAll(machines);
  });

  beforeEach(async () => {
    await machines[0].healthyView();
    [primary] = await byRole(machines);
  });

  afterEach('the program is back, and the crashes are not recorded as failovers', async () => {
    const { kept } = await machines[0].healthyView();
    expect(kept?.primary).to.equal(primary.node.name);
    expect(kept?.failovers).to.equal(undefined);
  });

  it('passes a program that saves before it responds, on each member', async () => {
    const result = await drill(machines[1], 'saved');
    expect(result, result.reason ?? '').to.include({ code: 0, result: 'passed' });
    expect(result.rounds.map(({ writes }) => writes)).to.eql([2, 3, 4]);
    expect(result.rounds.map(({ address }) => address)).to.have.members(
      machines.map(({ node }) => node.name),
    );
    for (const { outage_ms } of result.rounds) expect(outage_ms).to.be.above(0);
    expect(result.limits).to.include('shared-machine');
    const metrics = await primary.node.request('/metrics', { token: testToken() });
    expect(metrics.body).to.match(/^paxosd_kept_drill_crashes_total\S* [1-9]/m);
  });

  it('fails a program that saves only at SIGTERM, and names the cause', async () => {
    const result = await drill(machines[0], 'late');
    expect(result, result.reason ?? '').to.include({ code: 1, likely_cause: 'late-saving' });
    expect(result.rounds.map((round) => round.result)).to.eql(['data-missing', 'not-tested', 'not-tested']);
  });

  itSlow('fails a program that saves outside the directory, and names the cause', async () => {
    const result = await drill(machines[0], 'outside');
    expect(result, result.reason ?? '').to.include({ code: 1, likely_cause: 'outside-directory' });
  });

  it('crashes nothing if the check passes before the write', async () => {
    const before = (await primary.node.status())?.kept?.pid;
    const result = await drill(machines[0], 'saved', 'true');
    expect(result).to.include({ code: 2, result: 'untested' });
    expect(result.reason).to.include('before that is written');
    expect((await primary.node.status())?.kept?.pid)
      .to.be.a('number')
      .and.equal(before);
  });

  it('returns the program to the original primary after an interruption', async () => {
    // Once the first crash has happened, the check waits until it is killed.
    const pid = (await primary.node.status())?.kept?.pid;
    const running = new Program(
      'drill',
      drillCommand(machines[0], 'saved', `kill -0 ${pid} || sleep 600; ${CHECK}`),
    );
    try {
      await running.until('a failover', () => running.stderr.includes('Checking all writes') || undefined);
      running.signal('SIGINT');
      expect(await running.over('the end of the drill')).to.include({ code: 2 });
      expect(JSON.parse(running.stdout)).to.include({ reason: 'the drill was interrupted' });
    } finally {
      await running.end();
    }
  });

  it('needs a terminal for its questions', async () => {
    const words = paxosd('drill', '--ask', primary.node.name, '--write', 'true', '--check', 'false');
    const { code, stderr } = await runToEnd(['setsid', '--wait', ...words]);
    expect([code, stderr]).to.match(/^2,.*Add --yes/);
  });
});

describe('integration: paxosd drill on a cluster of its own', function () {
  needsTools();
  this.timeout(TEST_TIMEOUT_MS);
  const cluster = useClusters();

  it('asks a person at the terminal, and restarts the program of a single node', async () => {
    const [machine] = await DrillMachine.on(await cluster(clusterOf(1)));
    await machine.start();
    await machine.untilReady();
    const words = paxosd('drill', '--ask', machine.node.name);
    const terminal = spawn('script', ['--quiet', '--return', '--command', commandLine(words), '/dev/null']);
    const closed = once(terminal, 'close');
    let screen = '';
    terminal.stdout.setEncoding('utf8').on('data', (text: string) => (screen += text));
    const shown = (pattern: RegExp): Promise<RegExpExecArray> =>
      eventually(`${pattern}`, () => pattern.exec(screen.replaceAll(/\s+/g, ' ')) ?? undefined, {
        seen: () => screen,
      });
    try {
      await shown(/Each crash is real.*Start the drill\?/);
      terminal.stdin.write('y\n');
      const [, address, id] = await shown(/proxy at (\S+), .* name it (\w+)\./);
      await fetch(`http://${address}/saved/${id}`, { method: 'POST' });
      terminal.stdin.write('y\n');
      await shown(/Is all of it there\?/);
      expect((await fetch(`http://${address}/${id}`)).status).to.equal(200);
      terminal.stdin.write('\ny\n');
      expect(await closed, screen).to.eql([0, null]);
      await shown(/Answer y or n.* passed: 1 of 1 writes found.* saves a few seconds late/);
      expect((await machine.node.status())?.kept?.starts).to.equal(2);
    } finally {
      terminal.kill('SIGKILL');
    }
  });

  itSlow('fails if the program cannot start on the replicas, and leaves the service running', async () => {
    const machines = await DrillMachine.on(await cluster(clusterOf(3)));
    await startAll(machines);
    await machines[0].healthyView();
    const [primary, ...replicas] = await byRole(machines);
    for (const { directory } of replicas) writeFileSync(join(directory, 'broken'), '');
    const result = await drill(primary, 'saved');
    expect(result).to.include({ code: 1, primary: result.original_primary });
    expect(result.reason).to.include('cannot start here');
    for (const id of result.ids) expect((await fetch(`${primary.url}/${id}`)).status).to.equal(200);
  });
});
