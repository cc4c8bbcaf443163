import { expect } from 'chai';
import { FakeLeader } from './fake-leader.js';
import { describeLanguage, JAVA, javaCommand } from './languages.js';
import { RunningProgram } from './programs.js';

describe('the Java client in a host program', () => {
  describeLanguage(JAVA, () => {
    it('handles concurrent and chained requests, cancellation, interruption and close', async () => {
      const leader = await FakeLeader.start(0, 0);
      try {
        const command = javaCommand('paxosd.Host');
        const host = { ...JAVA, command: () => command };
        const { stdout, stderr } = await new RunningProgram(host, 'driver', [
          leader.servers.join(','),
        ]).ended();
        expect({ lines: stdout.trimEnd().split('\n'), stderr }).to.deep.equal({
          lines: [
            'answered 1000',
            'answer to one, answer to two',
            'request: DEFINITE cancelled',
            'timed request: DEFINITE cancelled',
            'read: DEFINITE cancelled',
            'query: DEFINITE cancelled',
            'retry: UNKNOWN cancelled',
            'still interrupted: true',
            'numbers used: 0',
            'closed: DEFINITE closed',
            'closed: UNKNOWN closed',
            'refused: answer to ten',
            'joined: answer to a',
            'got: answer to b',
            'session copied: true',
            'error copied: Asked[id=1, no=2, value=c, entry=null]',
            'alone: DEFINITE unreachable',
            'cancelled: cancelled',
            'late: time-out',
            'interrupted: DEFINITE cancelled',
            'still interrupted: true',
            'interrupted: DEFINITE cancelled',
            'still interrupted: true',
            'large: DEFINITE value-too-large',
          ],
          stderr: '',
        });
        expect(new Set(leader.log).size).to.equal(1006);
      } finally {
        await leader.stop();
      }
    });
  });
});
