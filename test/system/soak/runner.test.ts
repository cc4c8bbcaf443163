import { expect } from 'chai';
import { join } from 'node:path';
import { joinWords } from '../../../src/process/shell-words.js';
import type { Cluster } from '../../support/cluster.js';
import { PROJECT } from '../../support/project.js';
import { useTempDirectory } from '../../support/temp-directory.js';
import { Report } from './report.js';
import { runSoak, type Soak, type Step } from './runner.js';
import { runSteadyLoad } from './steady/run.js';
import { application } from './steady/services.js';

const FAULTY_APP = join(PROJECT, 'dist/test/system/soak/faulty-kvapp.js');

/** Two for each third of the comparison. */
const READINGS = 6;

describe('the soak runner', () => {
  const directory = useTempDirectory();
  let report: Report;
  let calls: string[];

  beforeEach(() => {
    report = new Report(directory(), () => undefined);
    calls = [];
  });

  const passing = (name: string): Step => ({ name, action: () => calls.push(name) });
  const failing = (name: string): Step => ({ name, action: () => Promise.reject(new Error('planted')) });

  function soakOf(steps: Soak['steps'], checks: readonly Step[]): Soak {
    const workload: Soak['workload'] = {
      async perform({ action }) {
        await action();
      },
      stop(has_failed) {
        calls.push(has_failed ? 'stop after a failure' : 'stop');
        return Promise.resolve();
      },
    };
    return { minutes: 60, workload, steps, checks };
  }

  it('ends the run at a step that throws, and stops the workload', async () => {
    await runSoak(
      soakOf(() => [passing('a'), failing('b'), passing('c')], [passing('check')]),
      report,
    );
    expect(calls).to.eql(['a', 'stop after a failure']);
    expect(report.violations).to.eql(['the run: planted']);
  });

  it('runs the other checks after one has failed', async () => {
    await runSoak(
      soakOf(() => [], [failing('first'), passing('second')]),
      report,
    );
    expect(calls).to.eql(['second', 'stop after a failure']);
    expect(report.violations).to.eql(['first: planted']);
  });

  it('runs the checks after an interruption', async () => {
    const interruption = new AbortController();
    const steps: Soak['steps'] = function* (isBefore) {
      while (isBefore(1)) yield { name: 'interrupt', action: () => interruption.abort() };
    };
    await runSoak(soakOf(steps, [passing('check')]), report, interruption.signal);
    expect(calls).to.eql(['check', 'stop']);
  });

  describe('with a real node', () => {
    const LEAK = /faulty-kvapp\.js \(\d+\): descriptors/;
    const LOSS = 'key0 has lost write 0';

    /** Ends the run after a number of readings, so that the speed of the machine does not matter. */
    async function violationsWith(fault: string): Promise<string> {
      const end = new AbortController();
      let readings = 0;
      class CountingReport extends Report {
        override append(file: string, text: string): void {
          super.append(file, text);
          if (file === 'readings.jsonl') readings++;
          if (readings === READINGS) end.abort();
        }
      }
      const counting = new CountingReport(directory(), () => undefined);
      const command = joinWords([process.execPath, FAULTY_APP, fault]);
      const mode = { nodes: 1, install: (cluster: Cluster) => application(cluster, command) };
      await runSteadyLoad({ mode, minutes: 1, rate: 50, reading_interval_ms: 500 }, counting, end.signal);
      return counting.violations.join('\n');
    }

    it('detects a planted leak', async () => {
      const violations = await violationsWith('leak');
      expect(violations).to.match(LEAK);
      expect(violations).not.to.include(LOSS);
    });

    it('detects a planted lost write', async () => {
      const violations = await violationsWith('lost-write');
      expect(violations).to.include(LOSS);
      expect(violations).not.to.match(LEAK);
    });
  });
});
