import { expect } from 'chai';
import { StepWatch, type Wait } from '../../../../src/app/runtime/runner/step-watch.js';

/** Returns what the watch does in an hour with the default timeout, as in `report at 15 s`. */
function verdicts(waitAt: (s: number) => Wait | undefined, isActiveAt: (s: number) => boolean): string[] {
  const seen: string[] = [];
  let now_s = 0;
  let timer = { at_s: Infinity, done: (): void => undefined };
  const watch = new StepWatch({
    run: {
      get wait() {
        return waitAt(now_s);
      },
      watchActivity: () => () => isActiveAt(now_s),
    },
    timeout_ms: 120_000,
    after: (ms, done) => {
      timer = { at_s: now_s + ms / 1000, done };
      return () => undefined;
    },
    onReport: () => seen.push(`report at ${now_s} s`),
    onRestart: () => seen.push(`restart at ${now_s} s`),
  });
  while (timer.at_s <= 3600) {
    now_s = timer.at_s;
    timer.done();
  }
  watch.stop();
  return seen;
}

const save = (): Wait => ({ step: 'save', entry: 7 });
const idle = (): boolean => false;
const active = (): boolean => true;

describe('the watch over the steps of an application', () => {
  it('reports an idle step, and restarts the process after the timeout', () => {
    expect(verdicts(save, idle)).to.deep.equal(['report at 15 s', 'restart at 125 s']);
  });

  it('gives an active step ten times as long', () => {
    expect(verdicts(save, active)).to.deep.equal(['report at 125 s', 'restart at 1205 s']);
    expect(verdicts(save, (s) => s <= 60)).to.deep.equal(['report at 70 s', 'restart at 180 s']);
  });

  it('reports a start even if the process is active', () => {
    expect(verdicts(() => ({ step: 'connect' }), active)[0]).to.equal('report at 15 s');
  });

  it('does not add up consecutive steps', () => {
    expect(verdicts((s) => ({ step: 'entry', entry: Math.floor(s / 10) }), idle)).to.deep.equal([]);
  });

  it('ignores an idle application that owes nothing', () => {
    expect(verdicts(() => undefined, idle)).to.deep.equal([]);
  });

  it('soon restarts a process that has closed its connection, and only reports one that does not exit', () => {
    expect(verdicts(() => ({ step: 'reconnect' }), active)).to.deep.equal(['restart at 15 s']);
    expect(verdicts(() => ({ step: 'exit' }), idle)).to.deep.equal(['report at 15 s']);
  });
});
