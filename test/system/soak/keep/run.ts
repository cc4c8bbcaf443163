/** The schedule of a run. `seeded.ts` starts this script in its own namespaces and temporary directory. */
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { must } from '../../../support/violation.js';
import { commit } from '../../simulator/commit.js';
import { mochaGlobalSetup } from '../../../support/environment.js';
import { byRole } from '../../../support/program-machine.js';
import { SeededRandom } from '../../../support/random.js';
import { expectEqualReplicas, expectRestorable } from './audit.js';
import { Deployment } from './deployment.js';
import { faultGroups, type Fault } from './faults.js';
import { compareLevels } from './levels.js';
import { Load } from './load.js';
import { Monitor, type Sample } from './monitor.js';
import type { Options } from './options.js';
import { Report } from './report.js';

/** The end of each phase, as a share of the run. The rest is fault-free, like the baseline. */
const PHASE_ENDS = { old_release: 0.03, warm_up: 0.08, baseline: 0.17, faults: 0.9 };

/** Longer than a node needs to detect a stalled volume. */
const FAULT_MS = 20_000;
const BRIEF_FAULT_MS = 2_000;
const BETWEEN_FAULTS_MS = 5_000;
const FAULTS_PER_AUDIT = 5;

/** The default of `--front-wait-ms`, after which the proxy drops a waiting client. */
const MAX_OUTAGE_MS = 30_000;

/** Three times the default of `--backup-every`. By then the continuous backup must have the last write. */
const MAX_BACKUP_LAG_MS = 30_000;

const options = JSON.parse(process.argv[2]!) as Options;
const random = new SeededRandom(options.seed);
const report = new Report(tmpdir());
report.print(`commit ${commit()}, ${JSON.stringify(options)}; logs and samples are in ${report.directory}`);
mochaGlobalSetup();
process.stdin.resume();

const deployment = await Deployment.start(options, report);
const urls = deployment.machines.map(({ url }) => url);
const load = new Load(deployment.workload, urls, report);
const monitor = new Monitor(deployment.machines, load, report);
const began_ms = performance.now();
let fault_count = 0;

function isBefore(share: number): boolean {
  return !process.stdin.readableEnded && performance.now() < began_ms + share * options.minutes * 60_000;
}

function seconds(duration_ms: number): string {
  return `${(duration_ms / 1_000).toFixed(1)} s`;
}

/** Runs a step under load, and checks the outage during it. */
async function step(name: string, action: () => Promise<void>): Promise<void> {
  const step_began_ms = performance.now();
  await report.attempt(name, action);
  const outage_ms = load.takeOutage_ms();
  const text = `${name}: took ${seconds(performance.now() - step_began_ms)}, outage ${seconds(outage_ms)}`;
  if (outage_ms > MAX_OUTAGE_MS) report.violation(text);
  else report.print(text);
}

/** Returns the samples whose whole minute was in the period. */
async function runWithoutFaults(until: number): Promise<Sample[]> {
  const first = monitor.samples.length + 1;
  await step('no faults', async () => {
    while (isBefore(until)) await pause(1_000);
  });
  return monitor.samples.slice(first);
}

async function pauseAndAudit(): Promise<void> {
  await report.attempt('audit', async () => {
    await load.pause();
    await expectEqualReplicas(deployment, load.streams);
    report.print('audit: the replicas are complete and equal');
  });
}

async function inject({ name, role, is_fatal, is_brief, begin }: Fault): Promise<void> {
  const [primary, ...followers] = await byRole(deployment.machines);
  const machine = role === 'primary' ? primary : random.pick(followers);
  report.print(`fault ${fault_count} on ${machine.node.address}: ${name}`);
  machine.may_exit = is_fatal;
  const starts = deployment.countLogged('keep-starts');
  try {
    const repair = await begin(machine, deployment);
    if (repair) {
      await pause(is_brief ? BRIEF_FAULT_MS : FAULT_MS);
      if (!is_brief) await report.attempt(`while ${name}`, () => load.untilServed());
      await repair();
    }
    await pause(BETWEEN_FAULTS_MS);
    await deployment.untilHealthy();
    await load.untilServed();
    must(!is_brief || deployment.countLogged('keep-starts') === starts, 'the program was restarted');
  } finally {
    machine.may_exit = false;
  }
}

/** Injects every fault of a group once, in random order, before it repeats any. */
async function runFaults(): Promise<void> {
  const groups = faultGroups(options.faults);
  const share = (PHASE_ENDS.faults - PHASE_ENDS.baseline) / groups.length;
  for (const [i, group] of groups.entries()) {
    const remaining: Fault[] = [];
    while (isBefore(PHASE_ENDS.baseline + (i + 1) * share)) {
      if (remaining.length === 0) remaining.push(...group);
      const fault = remaining.splice(random.below(remaining.length), 1)[0]!;
      fault_count++;
      await step(fault.name, () => inject(fault));
      if (fault_count % FAULTS_PER_AUDIT !== 0) continue;
      await pauseAndAudit();
      load.resume();
    }
  }
}

function checkLevels(first: readonly Sample[], last: readonly Sample[]): void {
  if (first.length === 0 || last.length === 0) {
    report.print('skipped: the comparison of resources, which needs a fault-free minute at both ends');
    return;
  }
  for (const { text, is_level } of compareLevels(first, last)) {
    if (is_level) report.print(text);
    else report.violation(text);
  }
}

if (options.upgradeFrom !== undefined) {
  await runWithoutFaults(PHASE_ENDS.old_release);
  await step('the rolling upgrade', () => deployment.rollingRestart());
  await pauseAndAudit();
  load.resume();
}
await runWithoutFaults(PHASE_ENDS.warm_up);
const baseline = await runWithoutFaults(PHASE_ENDS.baseline);
await runFaults();

const one_off_backup = join(deployment.all.directory, 'one-off-backup');
const before_backup = structuredClone(load.streams);
await step('a one-off backup', async () => {
  const [, follower] = await byRole(deployment.machines);
  await deployment.command(follower, 'backup', one_off_backup, '--ask', follower.node.name);
});
checkLevels(baseline, await runWithoutFaults(1));
monitor.stop();

await pauseAndAudit();
await pause(MAX_BACKUP_LAG_MS);
await deployment.stop();
for (const [backup, streams] of [
  [one_off_backup, before_backup],
  [deployment.backup_directory, load.streams],
] as const) {
  await report.attempt(`restoring ${backup}`, async () => {
    await expectRestorable(deployment, backup, streams);
    report.print(`restored ${backup} with all acknowledged writes`);
  });
}

const counts = {
  ...Object.fromEntries(load.totals()),
  retries: load.retries,
  faults: fault_count,
  program_starts: deployment.countLogged('keep-runs'),
  snapshots: deployment.countLogged('snapshot'),
  snapshot_transfers: deployment.countLogged('snapshot-received'),
};
report.print(`totals: ${JSON.stringify(counts)}`);
report.print([`${report.violations.length} violations`, ...report.violations].join('\n  '));
// A failed run retains its volumes and backups.
if (report.violations.length === 0) await deployment.all.release();
process.exit(report.violations.length === 0 ? 0 : 1);
