import { expect } from 'chai';
import { rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Cluster, TestNode } from '../../support/cluster.js';
import { useClusters } from '../../support/cluster-hooks.js';
import { eventually, PROJECT } from '../../support/process.js';
import { expectResponsesMatchLog, LogCollector, versionName } from './support/expected-responses.js';
import { expectLinearizable } from './support/history.js';
import { expectAlive, expectInLog, load, type Load } from './support/load.js';
import { FAULTS_TIMEOUT_MS, itSlow } from '../../support/depth.js';
import { checkedTitle } from './support/porcupine.js';
import { succeed } from '../../support/restoring.js';

/** Acknowledged requests between two faults. */
const BETWEEN = 30;

/** The step of a cutover at which the fault is injected. */
type Step = 'saves' | 'loads' | 'names';

type Fault = readonly [step: Step, victim: 'leader' | 'successor', signal: 'SIGKILL' | 'SIGSTOP'];

const FAULTS: readonly Fault[] = [
  ['saves', 'leader', 'SIGKILL'],
  ['loads', 'successor', 'SIGKILL'],
  ['names', 'leader', 'SIGSTOP'],
  ['loads', 'leader', 'SIGKILL'],
  ['names', 'leader', 'SIGKILL'],
  ['saves', 'leader', 'SIGSTOP'],
  ['loads', 'leader', 'SIGSTOP'],
  ['saves', 'successor', 'SIGKILL'],
  ['names', 'successor', 'SIGKILL'],
  ['loads', 'successor', 'SIGSTOP'],
  ['names', 'successor', 'SIGSTOP'],
];

/** Every third version has the same rule as its predecessor, and differs only in name. */
const ruleOf = (number: number): string => `rule${Math.ceil((2 * number) / 3)}`;

function flagsOf(number: number): string[] {
  const program = `${PROJECT}dist/test/system/faults/support/versioned-kvapp.js`;
  const rule = ruleOf(number);
  return ['--app', `'${process.execPath}' '${program}' ${rule}`, '--app-version', versionName(number, rule)];
}

/** Counts the output lines of these nodes' applications that contain `text`. */
const printed = (nodes: readonly TestNode[], text: string): number =>
  nodes.reduce(
    (sum, node) => sum + node.process.log('app-output').filter(({ msg }) => msg.includes(text)).length,
    0,
  );

/** A leader that completes a cutover first can take longer than `end` allows. */
async function stop({ process, name }: TestNode): Promise<void> {
  process.signal('SIGTERM');
  await process.over(`the exit of ${name}`);
}

async function restart(node: TestNode, version: number): Promise<void> {
  if (node.running) await stop(node);
  await node.start(...flagsOf(version));
}

/** Restarts a majority with `version`, and waits until the cutover is blocked at `step`. */
async function takeover(all: Cluster, version: number, step: Step): Promise<TestNode> {
  const { leader, followers } = await all.roles();
  const [first, second] = followers as [TestNode, TestNode];
  const next = (text: string, nodes: readonly TestNode[]): (() => Promise<unknown>) => {
    const before = printed(nodes, text);
    return () => eventually(`an application that ${text}`, () => printed(nodes, text) > before || undefined);
  };
  await restart(first, version);
  await first.until('a standby application', ({ app }) => app.state === 'connected');
  await succeed(leader, 'accept-version', versionName(version, ruleOf(version)), '--ask', leader.name);
  // A stopping node saves too, and would wait for 30 s if that were blocked.
  await stop(second);
  // Block the leader's save, so that an earlier load is not mistaken for that of the cutover.
  if (step !== 'names') await hold(all, 'saves');
  const saves = next('saves', [leader]);
  await restart(second, version);
  if (step === 'names') await leader.process.logged('version');
  else await saves();
  if (step !== 'loads') return leader;
  await hold(all, 'loads');
  const loads = next('loads', followers);
  await release(all, 'saves');
  await loads();
  return leader;
}

const hold = (all: Cluster, step: Step): Promise<void> => writeFile(join(all.directory, `hold-${step}`), '');
const release = (all: Cluster, step: Step): Promise<void> =>
  rm(join(all.directory, `hold-${step}`), { force: true });

/** Injects a fault during the cutover to `version`, and then completes the upgrade. */
async function round(all: Cluster, work: Load, version: number, [step, who, signal]: Fault): Promise<void> {
  const leader = await takeover(all, version, step);
  const victim = who === 'leader' ? leader : all.nodes.find((node) => node !== leader)!;
  if (signal === 'SIGKILL') await victim.kill();
  else victim.process.signal(signal);
  await release(all, step);
  const others = all.nodes.filter((node) => node !== victim);
  await all.leader(others);
  // The leader's machine still has the old version.
  if (signal === 'SIGKILL') await restart(victim, victim === leader ? version - 1 : version);
  else victim.process.signal('SIGCONT');
  await work.more(BETWEEN);
  await restart(leader, version);
  await work.more(BETWEEN);
  const isThere = ({ deciding: active }: { deciding?: string | null }): boolean =>
    active === versionName(version, ruleOf(version));
  await Promise.all(all.nodes.map((node) => node.until(`version ${version}`, isThere)));
}

/** Stops all nodes concurrently under load, and restarts them with `version`. */
async function restartAll(all: Cluster, version: number): Promise<void> {
  await Promise.all(all.nodes.map((node) => stop(node)));
  await Promise.all(all.nodes.map((node) => restart(node, version)));
}

describe(checkedTitle('faults: application upgrades'), function () {
  // The test restarts nodes about 40 times, which takes several minutes on a busy machine.
  this.timeout(4 * FAULTS_TIMEOUT_MS);
  const cluster = useClusters();

  itSlow(
    `row 84: all responses match the log when nodes are killed or paused at each step of ${FAULTS.length} cutovers`,
    async () => {
      const flags = ['--app-on', 'all', ...flagsOf(1)];
      const all = await cluster({ nodes: 3, flags });
      const collector = new LogCollector(all);
      const work = load(all);
      await work.more(BETWEEN);
      for (const [i, fault] of FAULTS.entries()) await round(all, work, i + 2, fault);
      await restartAll(all, FAULTS.length + 2);
      await work.more(BETWEEN);
      await expectAlive(all);
      await work.stop();
      await work.readAll();
      const log = await collector.finish();
      expectInLog(log, work.acknowledged, work.refused);
      expect(expectResponsesMatchLog(log, work.acknowledged)).to.be.above(FAULTS.length + 1);
      await expectLinearizable(work.history);
    },
  );
});
