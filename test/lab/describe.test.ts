import { expect } from 'chai';
import { Laboratory } from '../../tools/lab/laboratory.js';

/** Runs the commands on a single-node cluster, and returns the descriptions of its replies to the client. */
function describedReplies(cluster: string, ...commands: readonly string[]): string[] {
  const lab = new Laboratory(`> cluster 1${cluster}\n> start all\n> elect 0\n> client ann 0 connect\n`);
  lab.goTo(Infinity);
  return commands.flatMap((command) => {
    lab.do(command);
    return lab.messages.filter((line) => line.includes('replies to the client'));
  });
}

describe('laboratory: descriptions of responses', () => {
  it('describes the logged value, even an empty one, when there is no application', () => {
    expect(
      describedReplies('', 'client ann request no=1 value=x', 'client ann request no=2 value='),
    ).to.deep.equal([
      'Node 0 replies to the client: the response is “x”, from entry 0.',
      'Node 0 replies to the client: the response is “”, from entry 1.',
    ]);
  });

  it("describes the application's response instead of the logged value", () => {
    const commands = ['app 0 attach', 'client ann request no=1 value=x', 'app 0 answers entry=0 value=ok'];
    expect(describedReplies(' app', ...commands)).to.deep.equal([
      'Node 0 replies to the client: the response is “ok”, from entry 0.',
    ]);
  });

  it('describes the result of a query as the content of its entry', () => {
    const commands = ['client ann request no=1 value=x', 'client ann query entry=0'];
    expect(describedReplies('', ...commands).at(-1)).to.equal(
      'Node 0 replies to the client: entry 0 contains “x”.',
    );
  });
});
