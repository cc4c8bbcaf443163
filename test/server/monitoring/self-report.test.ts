import { expect } from 'chai';
import { readReport } from '../../../src/server/monitoring/self-report.js';

describe('the suggestion in the report of a member', () => {
  const read = (command: string): string | undefined =>
    readReport(JSON.stringify({ member: 1, suggestion: { text: 'why', command } }))?.suggestion?.command;

  it('may name an entry or a version', () => {
    const versions = ['d5a6fe03', 'v2.4.1-rc.1+7', 'shop/api:2@x'].map((name) => `accept-version ${name}`);
    for (const command of ['skip 7', 'rewrite 2612', ...versions]) expect(read(command)).to.equal(command);
  });

  it('is dropped if a shell would interpret it, or the command would take it for a flag', () => {
    for (const name of ['a;b', '$(a)', '`a`', 'a b', 'a\n', '~a', 'a*', "'a'", '--ask', '']) {
      expect(read(`accept-version ${name}`), name).to.equal(undefined);
    }
  });
});
