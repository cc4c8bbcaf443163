/** The schedule of a run. `seeded.ts` starts this script in its own namespaces and temporary directory. */
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { must } from '../../../support/violation.js';
import { commit } from '../../simulator/commit.js';
import { mochaGlobalSetup } from '../../../support/environment.js';
import { byRole } from '../../../support/program-machine.js';
import { SeededRandom } from '../../../support/random.js';
import { Report } from '../report.js';
import { runSoak, type IsBefore, type Step } from '../runner.js';
import { expectEqualReplicas, expectRestorable } from './audit.js';
import { Deployment } from './deployment.js';
import { faultGroups, type Fault } from './faults.js';
import { compareLevels } from './levels.js';
import { Load } from './load.js';
import { Monitor, type Sample } from './monitor.js';
import type { Options } from './options.js';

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
const interruption = new AbortController();
process.stdin.once('end', () => interruption.abort()).resume();

const deployment = await Deployment.start(options, report);
const urls = deployment.machines.map(({ url }) => url);
const load = new Load(deployment.workload, urls, report);
const monitor = new Monitor(deployment.machines, load, report);
const one_off_backup = join(deployment.all.directory, 'one-off-backup');
let fault_count = 0;

/** What the steps record for the checks. */
const recorded = {
  baseline: [] as Sample[],
  end: [] as Sample[],
  before_backup: structuredClone(load.streams),
};

function seconds(duration_ms: number): string {
  return `${(duration_ms / 1_000).toFixed(1)} s`;
}

/** Runs a step under load, and checks the outage during it. */
async function perform({ name, action }: Step): Promise<void> {
  const step_began_ms = performance.now();
  await report.attempt(name, action);
  const outage_ms = load.takeOutage_ms();
  const text = `${name}: took ${seconds(performance.now() - step_began_ms)}, outage ${seconds(outage_ms)}`;
  if (outage_ms > MAX_OUTAGE_MS) report.violation(text);
  else report.print(text);
}

/** A step that lasts while `hasTime`. It adds the samples whose whole minute was in that time to `samples`. */
function withoutFaults(hasTime: () => boolean, samples: Sample[] = []): Step {
  const action = async (): Promise<void> => {
    const first = monitor.samples.length + 1;
    while (hasTime()) await pause(1_000);
    samples.push(...monitor.samples.slice(first));
  };
  return { name: 'no faults', action };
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
async function* faults(isBefore: IsBefore): AsyncIterable<Step> {
  const groups = faultGroups(options.faults);
  const share = (PHASE_ENDS.faults - PHASE_ENDS.baseline) / groups.length;
  for (const [i, group] of groups.entries()) {
    const remaining: Fault[] = [];
    while (isBefore(PHASE_ENDS.baseline + (i + 1) * share)) {
      if (remaining.length === 0) remaining.push(...group);
      const fault = remaining.splice(random.below(remaining.length), 1)[0]!;
      fault_count++;
      yield { name: fault.name, action: () => inject(fault) };
      if (fault_count % FAULTS_PER_AUDIT !== 0) continue;
      await pauseAndAudit();
      load.resume();
    }
  }
}

async function takeOneOffBackup(): Promise<void> {
  recorded.before_backup = structuredClone(load.streams);
  const [, follower] = await byRole(deployment.machines);
  await deployment.command(follower, 'backup', one_off_backup, '--ask', follower.node.name);
}

async function* steps(isBefore: IsBefore): AsyncIterable<Step> {
  if (options.upgradeFrom !== undefined) {
    yield withoutFaults(() => isBefore(PHASE_ENDS.old_release));
    yield { name: 'the rolling upgrade', action: () => deployment.rollingRestart() };
    await pauseAndAudit();
    load.resume();
  }
  yield withoutFaults(() => isBefore(PHASE_ENDS.warm_up));
  yield withoutFaults(() => isBefore(PHASE_ENDS.baseline), recorded.baseline);
  yield* faults(isBefore);
  yield { name: 'a one-off backup', action: takeOneOffBackup };
  yield withoutFaults(() => isBefore(1), recorded.end);
}

function checkLevels(): void {
  monitor.stop();
  if (recorded.baseline.length === 0 || recorded.end.length === 0) {
    report.print('skipped: the comparison of resources, which needs a fault-free minute at both ends');
    return;
  }
  report.compare(compareLevels(recorded.baseline, recorded.end));
}

async function auditAndStop(): Promise<void> {
  await pauseAndAudit();
  await pause(MAX_BACKUP_LAG_MS);
  await deployment.stop();
}

function restoring(backup: string, streamsInBackup: () => Load['streams']): Step {
  const action = async (): Promise<void> => {
    await expectRestorable(deployment, backup, streamsInBackup());
    report.print(`restored ${backup} with all acknowledged writes`);
  };
  return { name: `restoring ${backup}`, action };
}

/** A failed run retains its volumes and backups. */
async function stop(has_failed: boolean): Promise<void> {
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
  if (!has_failed) await deployment.all.release();
}

const checks = [
  { name: 'the comparison of resources', action: checkLevels },
  { name: 'the last audit', action: auditAndStop },
  restoring(one_off_backup, () => recorded.before_backup),
  restoring(deployment.backup_directory, () => load.streams),
];
await runSoak(
  { minutes: options.minutes, workload: { perform, stop }, steps, checks },
  report,
  interruption.signal,
);
process.exit(report.violations.length === 0 ? 0 : 1);
