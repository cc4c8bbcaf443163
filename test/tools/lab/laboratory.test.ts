import { expect } from 'chai';
import { Laboratory } from '../../../tools/lab/laboratory.js';
import { parseWork } from '../../../tools/lab/work.js';
import { itWithMutants, loadMutantTests } from '../../support/mutants.js';

const FREE = '> cluster 3\n> start all\n';

/** Serializes the visible state and its description. */
function seen({ agents, packets, messages, now_ms }: Laboratory): string {
  return JSON.stringify([agents, packets, messages, now_ms]);
}

function opened(text: string): Laboratory {
  const lab = new Laboratory(text);
  lab.goTo(Infinity);
  return lab;
}

/** Steps forward until the condition holds. */
function until(lab: Laboratory, condition: () => boolean): void {
  for (let i = 0; i < 300 && !condition(); i++) lab.forward();
  expect(condition(), lab.write()).to.equal(true);
}

describe('laboratory', () => {
  const replies = (lab: Laboratory): string[] => [
    ...(lab.scenario.clients.get('ann')?.responses.values() ?? []),
  ];

  it('automatically elects a leader, and serves the client from a new leader after a crash', () => {
    const lab = opened(FREE);
    const leader = (): number | undefined => lab.agents.find(({ part }) => part.kind === 'leads')?.self;
    until(lab, () => leader() !== undefined);
    lab.do('client ann 0 connect');
    lab.do('client ann request no=1 value="two words"');
    until(lab, () => replies(lab).length === 1);
    lab.do('client ann request no=2 value=b');
    lab.do(`crash ${leader()}`);
    until(lab, () => replies(lab).length === 2);
    until(lab, () => lab.isQuiet);
    expect(replies(lab)).to.deep.equal(['two words', 'b']);
    expect(lab.scenario.broken).to.be.empty;
  });

  it('merges the loss of messages to a dead node into the next step, in both directions', () => {
    const lost = 'Messages to node 0 are lost, because it is down.';
    const lab = opened(
      `${FREE}> elect 0\n> client ann 0 connect\n> client ann request no=1 value=a\n> crash 0\n`,
    );
    const steps: (readonly string[])[] = [];
    while (replies(lab).length === 0 && steps.length < 100) {
      lab.forward();
      steps.push(lab.messages);
    }
    expect(replies(lab)).to.deep.equal(['a']);
    expect(steps.flat()).to.include(lost);
    expect(steps.filter((messages) => messages.every((line) => line === lost))).to.deep.equal([]);
    for (const messages of steps.toReversed()) {
      expect(lab.messages).to.deep.equal(messages);
      lab.back();
    }
  });

  it('lets a client that is redirected to a dead node try the others before its timeout', () => {
    const lab = opened(
      `${FREE}> elect 0\n> client ann 0 connect\n> client ann request no=1 value=a\n> crash 0\n`,
    );
    until(lab, () => replies(lab).length === 1);
    expect(lab.now_ms).to.be.below(1_500);
  });

  it('restores the same states when stepping backwards and replaying', () => {
    const lab = opened(FREE);
    const moments = new Map<number, string>();
    for (let i = 0; i < 25; i++) {
      moments.set(lab.at, seen(lab));
      lab.forward();
    }
    const last = lab.at;
    for (const [at, moment] of [...moments].reverse()) {
      lab.back();
      expect([lab.at, seen(lab)]).to.deep.equal([at, moment]);
    }
    lab.goTo(last);
    const copy = new Laboratory(lab.text);
    copy.goTo(last);
    expect(seen(copy)).to.equal(seen(lab));
  });

  it('branches from a script on a different command, and can return to the script', () => {
    const lab = new Laboratory(`${FREE}\n# One.\n\n> timer 0 leader\n\n# Your turn: kill it.\n\n> crash 0\n`);
    lab.goTo(3);
    expect(lab.isWanted('crash 0')).to.equal(true);
    expect(lab.isWanted('crash 1')).to.equal(false);
    lab.do('crash 1');
    expect([lab.hasBranched, lab.ahead]).to.deep.equal([true, undefined]);
    lab.returnToScript();
    expect([lab.hasBranched, lab.at, lab.prose]).to.deep.equal([false, 3, 'Your turn: kill it.']);
    lab.do('crash 0');
    expect([lab.hasBranched, lab.length]).to.deep.equal([false, 4]);
  });

  it('reports the end of a script, also after stepping beyond it', () => {
    const lab = new Laboratory(`${FREE}\n# One.\n\n> timer 0 leader\n\n# The end.\n`);
    const replies = Array.from({ length: 5 }, () => {
      lab.forward();
      return [lab.isOver, lab.hasBranched];
    });
    expect(replies).to.deep.equal([
      [false, false],
      [false, false],
      [true, false],
      [true, true],
      [true, true],
    ]);
  });

  it('recognizes the expected command in an equivalent form', () => {
    const lab = opened(`${FREE}> elect 0\n> client ann 0 connect\n> client ann request no=1 value=x\n`);
    const text = `${lab.text}\n# Your turn: lose it.\n\n> drop 0->2 AcceptRequest entry=0\n`;
    const lesson = new Laboratory(text);
    lesson.goTo(5);
    expect(lesson.isWanted('drop 0->2 AcceptRequest')).to.equal(true);
    expect(lesson.isWanted('drop 0->1 AcceptRequest')).to.equal(false);
  });

  it("retransmits the reader's own value, and not the script's", () => {
    const lab = opened(`${FREE}> elect 0\n> client ann 1 connect\n> client ann request no=1 value=old\n`);
    until(lab, () => replies(lab).length === 1);
    lab.goTo(4);
    lab.do('client ann request no=1 value="my own"');
    lab.goTo(Infinity);
    expect(replies(lab)).to.deep.equal(['my own']);
  });

  it('holds a queued request until a node runs again', () => {
    const lab = opened(`${FREE}> crash all\n> client ann queue no=1 value=a\n> restart all\n`);
    until(lab, () => replies(lab).length === 1);
    expect(replies(lab)).to.deep.equal(['a']);
  });

  it('restores its state from the opened text and the work at every position of a branched run', () => {
    const lab = new Laboratory(
      `${FREE}> elect 0\n> client ann 0 connect\n# One.\n> client ann request no=1 value=a\n# End.`,
    );
    lab.goTo(4);
    lab.do('client ann request no=1 value=mine');
    for (const act of [
      (): void => lab.do('crash 0'),
      () => lab.forward(),
      () => lab.goTo(3),
      () => lab.do('pause 1'),
      () => lab.returnToScript(),
    ]) {
      act();
      const copy = new Laboratory(lab.openedText, parseWork(JSON.stringify(lab.work)));
      copy.goTo(lab.at);
      expect([seen(copy), copy.text, copy.hasBranched]).to.deep.equal([seen(lab), lab.text, lab.hasBranched]);
    }
    expect(() => parseWork('{"commands":[1]}')).to.throw('malformed');
  });

  it('does not interpret a value as a command', () => {
    const lab = opened(`${FREE}> elect 0\n> client ann 0 connect\n`);
    lab.do(`client ann request no=1 value=${JSON.stringify('a\n> crash 0\n')}`);
    expect(opened(lab.write()).agents.map(({ part }) => part.kind)).to.deep.equal([
      'leads',
      'follows',
      'follows',
    ]);
  });

  it('rejects an invalid scenario with the reason', () => {
    expect(() => new Laboratory('hello')).to.throw('must begin with a cluster command');
    expect(() => opened('> cluster 1000000')).to.throw('has 1 to 31 agents');
    expect(() => opened('> cluster 3\n> mistake none')).to.throw('there is no mistake "none"');
  });

  it('keeps its state after an invalid command', () => {
    const lab = opened(`${FREE}> elect 0\n`);
    lab.do('crash 2');
    const before = seen(lab);
    for (const command of ['start all', 'constructor', 'timer 0 leader', 'deliver 0->1', 'pause 9']) {
      expect(() => lab.do(command), command).to.throw(`"> ${command}": `);
    }
    expect(seen(lab)).to.equal(before);
  });

  itWithMutants('reports a safety violation and continues when a mutant is enabled', () => {
    const lab = opened(`> mistake commit_at_acceptor\n${FREE}> elect 0\n> client ann 0 connect\n`);
    lab.do('client ann request no=1 value=x');
    expect(lab.violations).to.deep.equal([
      { agent: 0, entry: 0, text: 'Node 0 considers “x” chosen at entry 0, but no majority has it on disk.' },
    ]);
    lab.do('crash 0');
    expect(lab.violations).to.be.empty;
  });
});

await loadMutantTests(import.meta.url);
