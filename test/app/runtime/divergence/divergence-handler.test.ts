import { expect } from 'chai';
import { entry } from '../../../../src/core/types/ids.js';
import { ResponseCheck, differenceAt } from '../../../../src/app/runtime/divergence/response-check.js';
import { DivergenceHandler } from '../../../../src/app/runtime/divergence/divergence-handler.js';
import { digestOf } from '../../../../src/app/runtime/divergence/digests.js';
import { MemoryRecord } from '../memory-record.js';

/** A `DivergenceHandler` whose clients received the responses `sent`. It records the handler's actions. */
class Harness {
  readonly record = new MemoryRecord();
  readonly done: string[] = [];
  has_finding = false;
  readonly divergence: DivergenceHandler;

  constructor(...sent: readonly string[]) {
    sent.forEach((response, i) => this.record.set(entry(i), digestOf(response)));
    this.divergence = new DivergenceHandler({
      check: new ResponseCheck(this.record),
      driver: {
        dispatch: (event) => {
          if (event.type === 'app-attached') {
            this.done.push(event.reads_suspended === true ? 'no reads' : 'reads');
          } else if (event.type === 'app-doubted') {
            const doubt = event.is_doubted ? 'doubted' : 'trusted';
            this.done.push(event.from === undefined ? doubt : `forgets the responses from ${event.from}`);
          } else this.done.push(event.type);
        },
      },
      hasFinding: () => this.has_finding,
      isCondemned: () => false,
      done: () => entry(sent.length),
      version: () => undefined,
      reload: () => this.done.push('restarts'),
      onDiverged: () => undefined,
      log: (level, code) => this.done.push(`${level} ${code}`),
    });
  }

  /** Runs the application with these responses, and returns those that are passed on. */
  async run(...responses: readonly string[]): Promise<string[]> {
    this.divergence.attached(entry(0), true, entry(0));
    const passed = responses.filter((response, i) => this.divergence.passes(entry(i), response));
    await Promise.resolve();
    return passed;
  }

  /** Returns and clears the recorded actions. */
  get actions(): string[] {
    return this.done.splice(0);
  }
}

describe('an application whose responses differ from those that clients received', () => {
  it('is restarted, and then withholds its responses if it repeats the same difference', async () => {
    const harness = new Harness('a', 'b');
    expect(await harness.run('a', 'x', 'new')).to.deep.equal(['a']);
    expect(harness.actions).to.deep.equal(['reads', 'doubted', 'no reads', 'warn app-diverged', 'restarts']);
    harness.divergence.detached();
    expect(await harness.run('a', 'x', 'new')).to.deep.equal(['a']);
    expect(harness.actions).to.deep.equal(['no reads', 'error app-changed']);
  });

  it('withholds its responses if they are nondeterministic', async () => {
    const harness = new Harness('a', 'b');
    await harness.run('a', 'x');
    harness.divergence.detached();
    expect(harness.actions).to.include('restarts');
    expect(await harness.run('a', 'y', 'new')).to.deep.equal(['a']);
    expect(harness.actions).to.deep.equal(['no reads', 'error app-diverged']);
  });

  it('serves no read while an audit has put its state in doubt', async () => {
    const harness = new Harness('a');
    await harness.run('a');
    harness.has_finding = true;
    harness.divergence.reassess();
    expect(harness.actions).to.deep.equal(['reads', 'doubted', 'no reads']);
    harness.has_finding = false;
    harness.divergence.reassess();
    expect(harness.actions).to.deep.equal(['trusted', 'reads']);
  });

  it('returns to normal if its responses match after the restart', async () => {
    const harness = new Harness('a', 'b');
    await harness.run('a', 'x');
    harness.divergence.detached();
    expect(harness.actions).to.include('restarts');
    expect(await harness.run('a', 'b')).to.deep.equal(['a', 'b']);
    expect(harness.actions).to.deep.equal(['no reads', 'trusted', 'reads']);
  });

  it("is also restarted if it differs from the current leader's response", async () => {
    const harness = new Harness();
    await harness.run('a', 'b');
    harness.divergence.differ(differenceAt(entry(1), 'b'));
    await Promise.resolve();
    expect(harness.actions)
      .to.include('restarts')
      .and.include('no reads')
      .and.include('forgets the responses from 1');
  });
});
