import { expect } from 'chai';
import { AGENT_CHECKS } from '../../../tools/conform/agents/suite.js';
import { APP_CHECKS } from '../../../tools/conform/apps/checks.js';
import { CLIENT_CHECKS } from '../../../tools/conform/clients/checks.js';
import { CLAUSES } from '../../../tools/conform/common/clauses.js';
import { read } from '../../project/codebase/source-files.js';

describe('the checks of paxosd conform', () => {
  it('cite existing headings of spec.md', () => {
    const headings = [...read('spec.md').matchAll(/^#+ (?:\d+ )?(.+?) *$/gm)].map(([, title]) => title);
    expect(headings).to.include.members([...CLAUSES]);
  });

  for (const [kind, checks] of Object.entries({
    client: CLIENT_CHECKS,
    app: APP_CHECKS,
    agent: AGENT_CHECKS,
  })) {
    it(`for ${kind} have unique names and depend only on earlier checks`, () => {
      const names = checks.map(({ name }) => name);
      expect(new Set(names).size).to.equal(names.length);
      for (const [index, { needs, rule }] of checks.entries()) {
        if (needs !== undefined) expect(names.slice(0, index)).to.include(needs);
        expect(rule).to.match(/^[A-Z`0-9].*[.)]$/u);
      }
    });
  }
});
