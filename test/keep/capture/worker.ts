/** Runs seeds and scenarios in one process, which the capture takes for the node. seeded.ts starts it. */
import { join } from 'node:path';
import { SystemFaults } from '../../support/system-faults.js';
import { Violation } from '../../support/violation.js';
import { DatabaseChecker } from './database-checker.js';
import { FAULT_SCENARIOS } from './fault-scenarios.js';
import { Interceptor } from './interceptor.js';
import { JOURNAL_SCENARIOS, JOURNAL_SWEEPS, PATCHED_SCENARIOS } from './journal-scenarios.js';
import { PATCHES } from './mutants.js';
import { PAIRS } from './pairs.js';
import { describePlan, KINDS, planOf } from './plan.js';
import type { Environment, Outcome } from './primary.js';
import { SCENARIOS } from './scenarios.js';
import { runSeed } from './seed.js';
import type { Job } from './seeded.js';
import { runScenario, type Scenario } from './stage.js';
import { loadSubject } from './subject.js';

const ALL_SCENARIOS: Readonly<Record<string, Scenario>> = {
  ...SCENARIOS,
  ...JOURNAL_SCENARIOS,
  ...JOURNAL_SWEEPS,
  ...PATCHED_SCENARIOS,
  ...PAIRS,
  ...FAULT_SCENARIOS,
};

const [scratch, json] = process.argv.slice(2) as [string, string];
const options = JSON.parse(json) as Job;
const { scenarios = [], range, kinds, release, mistake, bail, trace, stride } = options;
const [first, last] = range;

const subject = await loadSubject(release, mistake === undefined ? undefined : PATCHES[mistake]!.patch);
const environment: Environment = {
  subject,
  faults: new SystemFaults(subject.libc),
  stride,
  interceptor: new Interceptor(subject.libc),
  checker: new DatabaseChecker(scratch),
  volume: join(scratch, 'volume'),
  scratch,
  trace_path: trace,
};

function* runs(): Generator<[title: string, run: () => Promise<Outcome>]> {
  for (const name of scenarios) {
    yield [`scenario ${name}`, () => runScenario(environment, ALL_SCENARIOS[name]!)];
  }
  for (let seed = first; seed <= last; seed++) {
    const plan = planOf(seed, kinds);
    yield [`seed ${seed} (${describePlan(plan)})`, () => runSeed(environment, seed, plan, options.responses)];
  }
}

const totals = { passed: 0, failed: 0, responses: 0, attachments: 0 };
const unused = new Set(kinds ?? KINDS);
for (const [title, run] of runs()) {
  const start_ms = performance.now();
  const { error, responses, attachments, kinds: used } = await run();
  for (const kind of used) unused.delete(kind);
  totals.responses += responses;
  totals.attachments += attachments;
  totals[error === undefined ? 'passed' : 'failed']++;
  const verdict = error === undefined ? 'ok' : error instanceof Violation ? 'VIOLATION' : 'ERROR';
  console.log(
    `${verdict} ${title}: ${responses} responses in ${Math.round(performance.now() - start_ms)} ms`,
  );
  if (error === undefined) continue;
  // The stack of a patched build would contain its whole source, as a data URL.
  console.log(`  ${error instanceof Violation || mistake !== undefined ? error.message : error.stack}`);
  if (bail === true) break;
}
environment.checker.close();
if (first <= last && unused.size > 0) {
  console.log(`kinds not chosen or not supported: ${[...unused].join(', ')}`);
}
console.log(
  `${totals.passed} passed, ${totals.failed} failed, ${totals.responses} responses checked, ${totals.attachments} attachments, ${environment.faults.failures} system calls failed`,
);
process.exitCode = totals.failed === 0 ? 0 : 1;
