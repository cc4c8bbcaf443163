import { expect } from 'chai';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { PauseReporter } from '../../../src/keep/primary/pause-reporter.js';
import type { ControlClient } from '../../../src/keep/replica/control.js';
import { eventually } from '../../support/process.js';

describe('keep, reporting a pause to the replica process', () => {
  /** A paused primary, whose replica process responds to the last request when `respond` is called. */
  function setUp() {
    const primary = { is_paused: true, events: [] as string[], respond: (): void => undefined };
    const request = (_: string, { is_paused }: { is_paused: boolean }) => {
      primary.events.push(is_paused ? 'report pause' : 'report end');
      return new Promise<void>((resolve) => {
        primary.respond = resolve;
      });
    };
    const reporter = new PauseReporter({ request } as unknown as ControlClient, () => primary.is_paused);
    const endPause = (): void => {
      primary.is_paused = false;
      reporter.endPause(() => primary.events.push('resume'));
    };
    return { primary, reporter, endPause };
  }

  it("resumes the program only after the report, so that its writes do not count as the user's", async () => {
    const { primary, reporter, endPause } = setUp();
    reporter.poll();
    reporter.poll();
    endPause();
    expect(primary.events).to.deep.equal(['report pause', 'report end']);
    primary.respond();
    await nextTurn();
    expect(primary.events).to.deep.equal(['report pause', 'report end', 'resume']);
  });

  it('resumes at once after a pause that was too short to be reported', () => {
    const { primary, endPause } = setUp();
    endPause();
    expect(primary.events).to.deep.equal(['resume']);
  });

  it('does not resume if the next pause has begun meanwhile', async () => {
    const { primary, reporter, endPause } = setUp();
    reporter.poll();
    endPause();
    primary.is_paused = true;
    primary.respond();
    await nextTurn();
    reporter.poll();
    expect(primary.events).to.deep.equal(['report pause', 'report end', 'report pause']);
  });

  it('resumes although the replica process does not respond', async () => {
    const { primary, reporter, endPause } = setUp();
    reporter.poll();
    endPause();
    await eventually('the end of the pause', () => primary.events.includes('resume') || undefined);
    expect(primary.events).to.deep.equal(['report pause', 'report end', 'resume']);
  });
});
