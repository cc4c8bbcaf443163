import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { Stats } from '../../src/keep/stats.js';

const ABOUT = { program: 'notes.py', file: 'data.db', epoch: 2, wal_bytes: 0, unkept: [] };

describe('keep: the statistics of a program', () => {
  it('count starts and output delays, and report the last problem until the program starts', () => {
    const directory = mkdtempSync(join(tmpdir(), 'paxosd-account-'));
    try {
      const lines: string[] = [];
      const stats = new Stats((_level, code) => lines.push(code));
      expect(stats.report(ABOUT, directory)).to.include({ ...ABOUT, bytes: 0, starts: 0, lately: null });
      stats.log('info', 'keep-follows', 'runs elsewhere');
      stats.log('warn', 'keep-ended', 'it ended');
      expect(stats.report(ABOUT, directory).problem).to.equal('it ended');
      expect(lines).to.eql(['keep-follows', 'keep-ended']);

      stats.started();
      writeFileSync(join(directory, 'data.db'), 'twelve bytes');
      for (let i = 0; i < 99; i++) stats.released(1);
      stats.released(400);
      stats.traffic.note(5, 1);
      const { held_back, lately, response_time, ...rest } = stats.report(ABOUT, directory);
      expect(response_time?.p99_ms).to.equal(5);
      expect(rest).to.deep.include({ ...ABOUT, bytes: 12, starts: 1, problem: undefined });
      expect(held_back.count).to.equal(100);
      expect(lately?.p50_ms).to.be.within(0.5, 1);
      expect(lately?.p99_ms).to.equal(1);
    } finally {
      rmSync(directory, { recursive: true });
    }
  });
});
