import { expect } from 'chai';
import { entry } from '../../../../src/core/types/ids.js';
import { ResponseCheck, differenceAt } from '../../../../src/app/runtime/divergence/response-check.js';
import { DivergenceHandler } from '../../../../src/app/runtime/divergence/divergence-handler.js';
import { digestOf } from '../../../../src/app/runtime/divergence/digests.js';
import { MemoryRecord } from '../memory-record.js';

/** A node whose clients were told `told`, and what it does about its application. */
class Harness {
  readonly record = new MemoryRecord();
  readonly done: string[] = [];
  leads = false;
  readonly divergence: DivergenceHandler;

  constructor(...told: readonly string[]) {
    told.forEach((answer, i) => this.record.set(entry(i), digestOf(answer)));
    this.divergence = new DivergenceHandler({
      check: new ResponseCheck(this.record),
      driver: {
        dispatch: (event) => {
          if (event.type === 'app-attached')
            this.done.push(event.reads_suspended === true ? 'no reads' : 'reads');
          else if (event.type === 'app-busy')
            this.done.push(event.busy ? 'others first' : 'as good as others');
          else this.done.push(event.type);
        },
      },
      leads: () => this.leads,
      done: () => entry(told.length),
      version: () => undefined,
      reload: () => this.done.push('begins anew'),
      onChanged: () => this.done.push('another version'),
      log: (level, code) => this.done.push(`${level} ${code}`),
    });
  }

  /** A life of the application; returns which of its answers are passed on. */
  async life(...answers: readonly string[]): Promise<string[]> {
    this.divergence.attached(entry(0), true, entry(0));
    const passed = answers.filter((answer, i) => this.divergence.passes(entry(i), answer));
    await Promise.resolve();
    return passed;
  }

  /** What was done since this was asked last. */
  get news(): string[] {
    return this.done.splice(0);
  }
}

describe('server, what follows where an application answers otherwise than clients were told', () => {
  it('is a second life, and then silence, if it is another program', async () => {
    const harness = new Harness('a', 'b');
    harness.leads = true;
    expect(await harness.life('a', 'x', 'new')).to.deep.equal(['a']);
    expect(harness.news).to.deep.equal([
      'reads',
      'no reads',
      'others first',
      'warn app-diverged',
      'begins anew',
    ]);
    expect(harness.divergence.changed_at).to.equal(undefined);
    harness.divergence.detached();
    expect(await harness.life('a', 'x', 'new')).to.deep.equal(['a']);
    expect(harness.news).to.deep.equal([
      ...['reads', 'no reads', 'others first', 'error app-changed', 'app-failed', 'another version'],
    ]);
    expect(harness.divergence.changed_at).to.equal(1);
  });

  it('is no more than a warning and the lead for others, if it depends on more than the log', async () => {
    const harness = new Harness('a', 'b');
    await harness.life('a', 'x');
    harness.divergence.detached();
    expect(harness.news).to.include('begins anew');
    expect(await harness.life('a', 'y', 'new')).to.deep.equal(['a', 'y', 'new']);
    expect(harness.news).to.deep.equal(['no reads', 'others first', 'error app-diverged']);
    harness.leads = true;
    harness.divergence.turn();
    expect(harness.news, 'nobody else leads').to.deep.equal(['reads', 'as good as others']);
    expect(harness.divergence.changed_at).to.equal(undefined);
  });

  it('is over when the next life answers as clients were told', async () => {
    const harness = new Harness('a', 'b');
    await harness.life('a', 'x');
    harness.divergence.detached();
    expect(harness.news).to.include('begins anew');
    expect(await harness.life('a', 'b')).to.deep.equal(['a', 'b']);
    expect(harness.news).to.deep.equal(['no reads', 'others first', 'reads', 'as good as others']);
  });

  it('is the same for what the leader of the moment has answered otherwise', async () => {
    const harness = new Harness();
    await harness.life('a', 'b');
    harness.divergence.differ(differenceAt(entry(1), 'b'));
    await Promise.resolve();
    expect(harness.news).to.include('begins anew').and.include('no reads');
  });
});
