import { expect } from 'chai';
import { respond } from '../../src/cluster/member-requests.js';
import type { Role } from '../../src/keys/roles.js';
import { checkCommand } from '../../src/process/app-command.js';
import { withoutArguments } from '../../src/common/command-arguments.js';

const SHORT = 'shop --user "a\\b"';
const LONG = `${SHORT} --password '$&'`;

describe('the arguments of a command', () => {
  before(async () => {
    for (const command of [SHORT, LONG, 'plain']) await checkCommand({ command, ownCommands: {}, env: {} });
  });

  it('are removed from every text of a response', () => {
    const status = { command: SHORT, problems: [`${LONG} exited`, 'plain exited'] };
    expect(JSON.parse(withoutArguments(JSON.stringify(status)))).to.deep.equal({
      command: 'shop …',
      problems: ['shop … exited', 'plain exited'],
    });
  });

  /** Whether each role sees the arguments in the response to this request on the client port. */
  function shownIn(members: string): boolean[] {
    const isShownTo = (role: Role | undefined): boolean => {
      let sent = '';
      const send = (message: object): boolean => {
        sent = JSON.stringify(message);
        return true;
      };
      respond({ role, send }, { members } as Parameters<typeof respond>[1], { problem: LONG });
      return sent.includes('password');
    };
    return ([undefined, 'operate', 'read', 'write', 'app'] as const).map(isShownTo);
  }

  it('are in the member list only for an operator', () => {
    expect(shownIn('list')).to.deep.equal([false, true, false, false, false]);
  });

  it('are never in the report that other members collect', () => {
    expect(shownIn('report')).to.deep.equal([false, false, false, false, false]);
  });
});
