import { expect } from 'chai';

import { checkedFiles, countWords, isOverLimit } from './wording.js';

describe('wording (CONTRIBUTING.md, "Writing")', () => {
  it('is counted in comments and messages, but not in identifiers or code spans', () => {
    const text = "/** Nobody goes\n * on without `heard`. */\nconst what = f('heard', `it said ${x} so`);";
    expect(countWords('a.ts', text)).to.deep.equal({ words: 7, markers: ['Nobody', 'goes on', 'said'] });
    expect(countWords('a.py', 'what = "heard"  # It tells.').markers).to.deep.equal(['tells']);
    expect(countWords('a.go', 'what := "it lies" // Whoever').markers).to.deep.equal(['lies', 'Whoever']);
    expect(countWords('a.md', 'What it is.\n```\nsay\n```\n').markers).to.deep.equal(['What']);
  });

  it('allows ten marker words per thousand, and two in a short file', () => {
    const markers = (count: number): string[] => Array.from({ length: count }, () => 'say');
    expect(isOverLimit({ words: 20, markers: markers(2) })).to.equal(false);
    expect(isOverLimit({ words: 20, markers: markers(3) })).to.equal(true);
    expect(isOverLimit({ words: 1000, markers: markers(10) })).to.equal(false);
    expect(isOverLimit({ words: 1000, markers: markers(11) })).to.equal(true);
  });

  it.skip('is within the limit in every page and source file', () => {
    const files = checkedFiles();
    expect(files).to.include.members(['README.md', 'src/core/agent.ts', 'clients/go/client.go']);
    expect(files.filter((file) => isOverLimit(countWords(file)))).to.deep.equal([]);
  });
});
