import { expect } from 'chai';
import { ClusterBar } from '../../../src/cli/cluster/cluster-bar.js';
import { progressLine, type Progress } from '../../../src/cli/terminal/progress-text.js';
import { barOn, linesIn, ProgressWatch, type Display } from '../../../src/cli/terminal/progress.js';
import { recovery, type Task } from '../../../src/cli/terminal/task.js';

const MIB = 2 ** 20;

const transfer = (done: number): Task => {
  return { what: 'gets a snapshot', unit: 'bytes', done: done * MIB, total: 100 * MIB };
};

/** 30 of 100 MiB after ten seconds, starting from 10 MiB. */
const PROGRESS: Progress = { task: transfer(30), from: 10 * MIB, elapsed_ms: 10_000 };

/** Creates a `ProgressWatch` with a manual clock and records its output. */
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

describe('the progress display', () => {
  it('fits on one line at any terminal width', () => {
    expect(progressLine(PROGRESS, 80)).to.equal(
      `gets a snapshot ${'█'.repeat(10)}${'░'.repeat(24)} 30 MiB of 100 MiB, 35 s left`,
    );
    expect(progressLine(PROGRESS, 53)).to.equal('gets a snapshot: 30 MiB of 100 MiB, 30 %, 35 s left');
    expect(progressLine(PROGRESS, 30)).to.equal('gets a snapshot: 35 s left');
    expect(progressLine(PROGRESS, 10)).to.equal('30 %');
    for (let columns = 1; columns < 200; columns++) {
      expect(progressLine(PROGRESS, columns).length, `${columns} columns`).to.be.below(columns);
    }
  });

  it('shows the elapsed time if the completed amount is unknown', () => {
    const task: Task = { what: 'has its application load its state', unit: 'bytes', total: 1.5 * 1024 * MIB };
    expect(progressLine({ task, from: 0, elapsed_ms: 150_000 }, 80)).to.equal(
      'has its application load its state: 1.5 GiB, 3 min so far',
    );
  });

  it('shows a bar at the bottom of the terminal after a delay, and clears it at the end', () => {
    const { shown, watch: progress, after } = watch((texts) => barOn(bottomOf(texts), () => 80));
    after(0, transfer(0));
    after(400, transfer(10));
    expect(shown).to.be.empty;
    after(200, transfer(20));
    after(50, transfer(21));
    expect(shown, 'updates are throttled').to.have.length(1);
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

  it('shows nothing for a short task', () => {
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

  it('logs a long task after a delay, every ten seconds and on completion', () => {
    const { shown, after } = watch((texts) =>
      linesIn((_level, code, text) => texts.push(`${code}: ${text}`)),
    );
    for (let percent = 0; percent <= 100; percent++) {
      after(percent === 0 ? 0 : 250, recovery(percent * MIB, 100 * MIB));
    }
    after(0, undefined);
    expect(shown).to.deep.equal([
      'recovering: reading the journal: 8 MiB of 100 MiB, 8 %, 23 s left',
      'recovering: reading the journal: 48 MiB of 100 MiB, 48 %, 13 s left',
      'recovering: reading the journal: 88 MiB of 100 MiB, 88 %, 3 s left',
      'recovering: reading the journal: ended after 25 s',
    ]);
  });

  it('shares one line among the nodes of a cluster and clears it for other output', () => {
    const shown: string[] = [];
    const bar = new ClusterBar(bottomOf(shown), () => 80);
    bar.set('7001', PROGRESS);
    bar.set('7002', PROGRESS);
    expect(shown.at(-1)).to.match(
      /^7001 \| gets a snapshot █+░+ 30 MiB of 100 MiB, 35 s left \(and 1 more\)$/,
    );
    expect(shown.at(-1)!.length).to.be.below(80);
    bar.aside(() => shown.push('output'));
    expect(shown.slice(-3, -1)).to.deep.equal(['', 'output']);
    bar.set('7001', undefined);
    expect(shown.at(-1)).to.match(/^7002 \| /);
    bar.set('7002', undefined);
    expect(shown.at(-1)).to.equal('');
  });
});
