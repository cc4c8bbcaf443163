import { expect } from 'chai';
import { MergedLog } from '../../../../src/cli/commands/watch/merged-log.js';

describe('the merged log of paxosd cluster --watch', () => {
  let shown: string[];
  let log: MergedLog;

  beforeEach(() => {
    shown = [];
    log = new MergedLog((line) => shown.push(line));
  });

  const start = (node: string): void =>
    log.add(node, { level: 'info', code: 'app-started', text: 'started' });
  const output = (node: string, text: string): void =>
    log.add(node, { level: 'info', code: 'app-output', text });

  it('shows the output of interleaved nodes and of a restarted process once', () => {
    for (const line of ['Error', 'at f', 'at f']) {
      output('a', line);
      output('b', line);
    }
    start('a');
    for (const line of ['Error', 'at f', 'at f']) output('a', line);
    expect(shown).to.deep.equal(['Error', 'at f', 'at f']);
  });

  it('shows a failure again if one process has it twice', () => {
    for (const node of ['a', 'b', 'b', 'a']) output(node, 'Error');
    expect(shown).to.deep.equal(['Error', 'Error']);
  });

  it('shows an exit once for each entry, whatever the delay', () => {
    const texts = [
      'at entry 6; restarting in 100 ms',
      'at entry 6; restarting in 200 ms',
      'at entry 17; restarting in 100 ms',
    ];
    for (const text of texts) log.add('a', { level: 'warn', code: 'app-exited', text });
    expect(shown).to.deep.equal([texts[0], texts[2]]);
  });
});
