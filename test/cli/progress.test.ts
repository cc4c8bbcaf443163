import { expect } from 'chai';
import { ClusterBar } from '../../src/cli/cluster/cluster-bar.js';
import { progressLine, type Progress } from '../../src/cli/terminal/progress-text.js';
import { barOn, linesIn, ProgressWatch, type Display } from '../../src/cli/terminal/progress.js';
import { recovery, type Task } from '../../src/cli/terminal/task.js';

const MIB = 2 ** 20;

const transfer = (done: number): Task => {
  return { what: 'gets a snapshot', unit: 'bytes', done: done * MIB, total: 100 * MIB };
};

/** 30 of 100 MiB after ten seconds; ten were there at its beginning. */
const PROGRESS: Progress = { task: transfer(30), from: 10 * MIB, elapsed_ms: 10_000 };

/** A watch whose clock is played, and what it shows. */
function watch(displayOn: (shown: string[]) => Display) {
  const shown: string[] = [];
  const clock = { ms: 0 };
  const watch = new ProgressWatch(displayOn(shown), () => clock.ms);
  const after = (ms: number, task: Task | undefined): void => {
    clock.ms += ms;
    watch.update(task);
  };
  return { shown, watch, after };
}

const bottomOf = (shown: string[]) => ({
  set footer(text: string) {
    shown.push(text);
  },
});

describe('how far a node is with what takes its time', () => {
  it('is one line that fits, however narrow the terminal is', () => {
    expect(progressLine(PROGRESS, 80)).to.equal(
      `gets a snapshot ${'█'.repeat(10)}${'░'.repeat(24)} 30 MiB of 100 MiB, 35 s left`,
    );
    expect(progressLine(PROGRESS, 53)).to.equal('gets a snapshot: 30 MiB of 100 MiB, 30 %, 35 s left');
    expect(progressLine(PROGRESS, 30)).to.equal('gets a snapshot: 35 s left');
    expect(progressLine(PROGRESS, 10)).to.equal('30 %');
    for (let columns = 1; columns < 200; columns++)
      expect(progressLine(PROGRESS, columns).length, `${columns} columns`).to.be.below(columns);
  });

  it('says how long it has taken where nobody can tell how much is done', () => {
    const task: Task = { what: 'has its application load its state', unit: 'bytes', total: 1.5 * 1024 * MIB };
    expect(progressLine({ task, from: 0, elapsed_ms: 150_000 }, 80)).to.equal(
      'has its application load its state: 1.5 GiB, 3 min so far',
    );
  });

  it('is a bar at the bottom of a terminal once it lasts, and goes away', () => {
    const { shown, watch: progress, after } = watch((texts) => barOn(bottomOf(texts), () => 80));
    after(0, transfer(0));
    after(400, transfer(10));
    expect(shown).to.be.empty;
    after(200, transfer(20));
    after(50, transfer(21));
    expect(shown, 'not more than one can read').to.have.length(1);
    expect(shown[0]).to.match(/^gets a snapshot █+░+ 20 MiB of 100 MiB, 3 s left$/);
    after(200, { what: 'gets the log', unit: 'entries', done: 5_000, total: 100_000 });
    expect(shown[1]).to.equal('');
    after(600, { what: 'gets the log', unit: 'entries', done: 50_000, total: 100_000 });
    expect(shown[2]).to.contain('50,000 of 100,000 entries, 1 s left');
    progress.stop();
    after(600, transfer(30));
    expect(shown.slice(3), 'nothing after the end').to.deep.equal(['']);
    expect(shown.join('')).not.to.match(/\p{Cc}/u);
  });

  it('shows nothing of what is soon over', () => {
    const both: ((shown: string[]) => Display)[] = [
      (shown) => barOn(bottomOf(shown), () => 80),
      (shown) => linesIn((_level, _code, text) => shown.push(text)),
    ];
    for (const display of both) {
      const { shown, after } = watch(display);
      after(0, transfer(10));
      after(400, transfer(90));
      after(100, undefined);
      expect(shown).to.be.empty;
    }
  });

  it('is a line of the log when it lasts, every ten seconds, and at its end', () => {
    const { shown, after } = watch((texts) =>
      linesIn((_level, code, text) => texts.push(`${code}: ${text}`)),
    );
    for (let percent = 0; percent <= 100; percent++)
      after(percent === 0 ? 0 : 250, recovery(percent * MIB, 100 * MIB));
    after(0, undefined);
    expect(shown).to.deep.equal([
      'recovering: reading the journal: 8 MiB of 100 MiB, 8 %, 23 s left',
      'recovering: reading the journal: 48 MiB of 100 MiB, 48 %, 13 s left',
      'recovering: reading the journal: 88 MiB of 100 MiB, 88 %, 3 s left',
      'recovering: reading the journal: finished after 25 s',
    ]);
  });

  it('has one line for all nodes of a cluster, which makes way for what is said', () => {
    const shown: string[] = [];
    const bar = new ClusterBar(bottomOf(shown), () => 80);
    bar.set('7001', PROGRESS);
    bar.set('7002', PROGRESS);
    expect(shown.at(-1)).to.match(
      /^7001 \| gets a snapshot █+░+ 30 MiB of 100 MiB, 35 s left \(and 1 more\)$/,
    );
    expect(shown.at(-1)!.length).to.be.below(80);
    bar.aside(() => shown.push('said'));
    expect(shown.slice(-3, -1)).to.deep.equal(['', 'said']);
    bar.set('7001', undefined);
    expect(shown.at(-1)).to.match(/^7002 \| /);
    bar.set('7002', undefined);
    expect(shown.at(-1)).to.equal('');
  });
});
