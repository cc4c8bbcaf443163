import { expect } from 'chai';
import { Laboratory } from '../../../tools/lab/laboratory.js';
import { itWithMutants, loadMutantTests } from '../../support/mutants.js';

/** Runs the commands on a single-node cluster, and returns the descriptions of its replies to the client. */
function describedReplies(cluster: string, ...commands: readonly string[]): string[] {
  const lab = new Laboratory(`> cluster 1${cluster}\n> start all\n> elect 0\n> client ann 0 connect\n`);
  lab.goTo(Infinity);
  return commands.flatMap((command) => {
    lab.do(command);
    return lab.messages.filter((line) => /^Node .* client Ann/.test(line));
  });
}

describe('laboratory: descriptions of responses', () => {
  it('describes the logged value, even an empty one, when there is no application', () => {
    expect(
      describedReplies('', 'client ann request no=1 value=x', 'client ann request no=2 value='),
    ).to.deep.equal([
      'Node 0 acknowledges the write of client Ann at entry 0 and returns “x”.',
      'Node 0 acknowledges the write of client Ann at entry 1 and returns “”.',
    ]);
  });

  it("describes the application's response instead of the logged value", () => {
    const commands = ['app 0 attach', 'client ann request no=1 value=x', 'app 0 answers entry=0 value=ok'];
    expect(describedReplies(' app', ...commands)).to.deep.equal([
      'Node 0 acknowledges the write of client Ann at entry 0 and returns “ok”.',
    ]);
  });

  it('describes the result of a query as the content of its entry', () => {
    const commands = ['client ann request no=1 value=x', 'client ann query entry=0'];
    expect(describedReplies('', ...commands).at(-1)).to.equal(
      'Node 0 replies to client Ann: entry 0 contains “x”.',
    );
  });
});

/** Runs the commands on three nodes that node 0 leads, and returns the captions of the last one. */
function captions(...commands: readonly string[]): readonly string[] {
  const lab = new Laboratory('> cluster 3\n> start all\n> elect 0\n');
  lab.goTo(Infinity);
  for (const command of commands) lab.do(command);
  return lab.messages;
}

describe('laboratory: captions', () => {
  const WRITE = ['client ann 0 connect', 'client ann request no=1 value=x'];

  it('does not describe a connection request as a value', () => {
    expect(captions('client ann 0 connect')[0]).to.equal('Client Ann connects to node 0.');
  });

  it('names the messages and the fetch that a timer causes', () => {
    expect(captions('timer 0 heartbeat')).to.include('Node 0 sends Heartbeat to nodes 1 and 2.');
    const missed = [...WRITE, 'drop 0->2', 'deliver all', 'timer 0 heartbeat', 'deliver all'];
    expect(captions(...missed, 'timer 2 catch-up')).to.include(
      'Node 2 asks node 0 for the chosen entries that it lacks.',
    );
  });

  it('names a lost message, but does not report a delayed one as lost', () => {
    expect(captions(...WRITE, 'drop 0->2')).to.deep.equal([
      'The AcceptRequest from node 0 to node 2 is lost.',
    ]);
    expect(captions(...WRITE, 'hold 0->2 as late').join()).to.not.include('lost');
  });

  it('does not report that a crash has written the entries that it loses', () => {
    const unwritten = ['disk 1 slow', ...WRITE, 'deliver 0->1', 'crash 1'];
    expect(captions(...unwritten)).to.deep.equal(['Node 1 is down.']);
    expect(captions(...unwritten, 'restart 1')).to.deep.equal([
      'Node 1 restarts from its disk.',
      'Node 1 has lost the entries that were not on disk.',
    ]);
  });

  itWithMutants('reports a lost promise instead of a new one for the older round', () => {
    const election = ['timer 1 leader', 'timer 2 leader', 'timer 2 election', 'deliver 2->1'];
    const promised = ['mistake promise_not_durable', 'disk 1 slow', ...election];
    expect(captions(...promised)).to.include('Node 1 promises round 2 to node 2 (not yet on disk).');
    expect(captions(...promised, 'crash 1', 'restart 1')).to.deep.equal([
      'Node 1 restarts from its disk.',
      'Node 1 has lost its promise for round 2.',
    ]);
  });
});

await loadMutantTests(import.meta.url);
