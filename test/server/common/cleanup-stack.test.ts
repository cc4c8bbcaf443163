import { expect } from 'chai';
import { Releases } from '../../../src/server/common/cleanup-stack.js';

describe('server, what a node gives back', () => {
  let lines: string[];
  let given: string[];
  let releases: Releases;
  beforeEach(() => {
    lines = [];
    given = [];
    releases = new Releases((_level, code, text) => lines.push(`${code}: ${text}`));
  });

  it('goes in the opposite order, one after the other', async () => {
    releases.add(() => void given.push('lock'));
    releases.add(async () => {
      await Promise.resolve();
      given.push('journal');
    });
    releases.add(() => void given.push('port'));
    await releases.all();
    expect(given).to.deep.equal(['port', 'journal', 'lock']);
  });

  it('goes on past what fails, at once or later, and says so', async () => {
    releases.add(() => void given.push('lock'));
    releases.add(() => Promise.reject(new Error('the disk is full')));
    releases.add(() => {
      throw new Error('the port is gone');
    });
    await releases.all();
    expect(given).to.deep.equal(['lock']);
    expect(lines).to.deep.equal([
      'release: while stopping: the port is gone',
      'release: while stopping: the disk is full',
    ]);
  });

  it('is given back once, however many ask for it', async () => {
    releases.add(() => void given.push('lock'));
    await Promise.all([releases.all(), releases.all()]);
    await releases.all();
    expect(given).to.deep.equal(['lock']);
  });
});
