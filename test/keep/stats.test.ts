import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { Account } from '../../src/keep/stats.js';

const ABOUT = { program: 'notes.py', file: 'data.db', epoch: 2, wal_bytes: 0, unkept: [] };

describe('keep: what is told of a program', () => {
  it('counts starts and waits, and names what is in the way until the program runs', () => {
    const folder = mkdtempSync(join(tmpdir(), 'paxosd-account-'));
    try {
      const lines: string[] = [];
      const account = new Account((_level, code) => lines.push(code));
      expect(account.report(ABOUT, folder)).to.include({ ...ABOUT, bytes: 0, starts: 0, lately: null });
      account.log('info', 'keep-follows', 'runs elsewhere');
      account.log('warn', 'keep-ended', 'it ended');
      expect(account.report(ABOUT, folder).problem).to.equal('it ended');
      expect(lines).to.eql(['keep-follows', 'keep-ended']);

      account.started();
      writeFileSync(join(folder, 'data.db'), 'twelve bytes');
      for (let i = 0; i < 99; i++) account.leaves(1);
      account.leaves(400);
      const { held_back, lately, ...told } = account.report(ABOUT, folder);
      expect(told).to.eql({ ...ABOUT, bytes: 12, starts: 1, problem: undefined });
      expect(held_back.count).to.equal(100);
      expect(lately?.p50_ms).to.be.within(0.5, 1);
      expect(lately?.p99_ms).to.equal(1);
    } finally {
      rmSync(folder, { recursive: true });
    }
  });
});
