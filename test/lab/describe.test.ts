import { expect } from 'chai';
import { Laboratory } from '../../tools/lab/laboratory.js';

/** What a client is told when these things happen at a node that is a cluster by itself. */
function told(cluster: string, ...commands: readonly string[]): string[] {
  const lab = new Laboratory(`> cluster 1${cluster}\n> start all\n> elect 0\n> client ann 0 connect\n`);
  lab.goTo(Infinity);
  return commands.flatMap((command) => {
    lab.do(command);
    return lab.news.filter((line) => line.includes('replies to the client'));
  });
}

describe('laboratory: what is said of answers', () => {
  it('names the logged value where there is no application, also an empty one', () => {
    expect(told('', 'client ann request no=1 value=x', 'client ann request no=2 value=')).to.deep.equal([
      'Node 0 replies to the client: the response is “x”, from entry 0.',
      'Node 0 replies to the client: the response is “”, from entry 1.',
    ]);
  });

  it('names what the application answers, and takes it for no value of the log', () => {
    const commands = ['app 0 attach', 'client ann request no=1 value=x', 'app 0 answers entry=0 value=ok'];
    expect(told(' app', ...commands)).to.deep.equal([
      'Node 0 replies to the client: the response is “ok”, from entry 0.',
    ]);
  });

  it('says of a query what stands at its entry', () => {
    const commands = ['client ann request no=1 value=x', 'client ann query entry=0'];
    expect(told('', ...commands).at(-1)).to.equal('Node 0 replies to the client: entry 0 contains “x”.');
  });
});
