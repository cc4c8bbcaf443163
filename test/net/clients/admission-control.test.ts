import { expect } from 'chai';
import { AdmissionControl, type InputSource } from '../../../src/net/clients/admission-control.js';

/** A connection with messages of `bytes` bytes each, which records every message that is admitted. */
class Source implements InputSource {
  waiting = 0;

  constructor(
    readonly name: string,
    readonly bytes: number,
    readonly handled: string[],
  ) {}

  handleNext(): number {
    this.waiting--;
    this.handled.push(this.name);
    return this.bytes;
  }
}

const turn = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

/** Runs enough event loop turns to handle every admissible message. */
async function turns(count = 200): Promise<void> {
  for (let i = 0; i < count; i++) await turn();
}

function setUp(isExempt: (source: Source) => boolean = () => false) {
  const handled: string[] = [];
  const state = { open: 0, held_up: false };
  const admission = new AdmissionControl<Source>({
    openRequests: () => state.open,
    isHeldUp: () => state.held_up,
    isExempt,
  });
  const offer = (source: Source, texts: number): void => {
    source.waiting += texts;
    admission.offer(source);
  };
  const source = (name: string, bytes = 100): Source => new Source(name, bytes, handled);
  return { admission, handled, state, offer, source };
}

describe('net, admission control (spec.md, "Limits")', () => {
  it('handles the first source of a turn immediately, and the others together at the end of the turn', async () => {
    const { handled, offer, source, admission } = setUp();
    offer(source('a'), 3);
    offer(source('b'), 1);
    offer(source('c'), 1);
    expect(handled).to.deep.equal(['a', 'a', 'a']);
    await turn();
    expect(handled).to.deep.equal(['a', 'a', 'a', 'b', 'c']);
    expect(admission.waiting).to.equal(0);
    offer(source('d'), 1);
    expect(handled.at(-1)).to.equal('d');
  });

  it('stops reading a source at its own limit, serves the others, and resumes it when woken', async () => {
    const handled: string[] = [];
    const [busy, other] = [new Source('busy', 100, handled), new Source('other', 100, handled)];
    let limit = 3;
    const admission = new AdmissionControl<Source>({
      openRequests: () => 0,
      isAtLimit: ({ name }) => handled.filter((one) => one === name).length >= limit,
      isExempt: () => false,
    });
    busy.waiting = 5;
    other.waiting = 1;
    admission.offer(busy);
    admission.offer(other);
    await turns();
    expect(handled).to.deep.equal(['busy', 'busy', 'busy', 'other']);
    limit = 5;
    admission.wake();
    await turns();
    expect([busy.waiting, admission.waiting]).to.deep.equal([0, 0]);
  });

  it('handles a limited number of messages per turn, and shares later turns evenly among the sources', async () => {
    const { handled, offer, source, admission } = setUp();
    const [a, b] = [source('a'), source('b')];
    offer(a, 5_000);
    const immediately = handled.length;
    expect(immediately).to.be.within(100, 2_000);
    offer(b, 5_000);
    expect(handled).to.have.length(immediately);
    await turn();
    expect(handled.length - immediately).to.be.within(100, 2_000);
    const [of_a, of_b] = [a, b].map(({ waiting }) => waiting);
    expect(5_000 - immediately - of_a! - (5_000 - of_b!)).to.be.within(-16, 16);
    await turns();
    expect([a.waiting, b.waiting, admission.waiting]).to.deep.equal([0, 0, 0]);
    expect(handled).to.have.length(10_000);
  });

  it('handles only a few messages in a turn in which a connection was accepted', async () => {
    const { handled, offer, source, admission } = setUp();
    offer(source('first'), 1);
    for (let i = 0; i < 200; i++) offer(source(`client ${i}`), 1);
    for (let newcomers = 1; newcomers <= 10; newcomers++) {
      const before = handled.length;
      admission.onAccepted();
      await turn();
      expect(handled.length - before, `newcomer ${newcomers}`).to.be.within(1, 10);
    }
    await turn();
    expect(handled).to.have.length(201);
  });

  it('handles only a few large messages per turn', () => {
    const { handled, offer, source } = setUp();
    offer(source('large', 65_000), 100);
    expect(handled.length).to.be.within(1, 8);
  });

  it('stops admitting at the limit of open requests, and resumes at a lower threshold', async () => {
    const { handled, offer, source, state, admission } = setUp();
    state.open = 2_048;
    const a = source('a');
    offer(a, 2);
    await turns();
    expect(handled).to.deep.equal([]);
    state.open = 2_000;
    admission.wake();
    await turns();
    expect(handled, 'still above the resume threshold').to.deep.equal([]);
    state.open = 1_500;
    admission.wake();
    await turns();
    expect(handled).to.deep.equal(['a', 'a']);
    state.open = 2_000;
    offer(a, 1);
    expect(handled, 'below the limit').to.have.length(3);
  });

  it('admits nothing while the journal backlog is over its limit', async () => {
    const { handled, offer, source, state, admission } = setUp();
    state.held_up = true;
    offer(source('a'), 2);
    admission.wake();
    await turns();
    expect(handled).to.deep.equal([]);
    state.held_up = false;
    admission.wake();
    await turns();
    expect(handled).to.deep.equal(['a', 'a']);
  });

  it('stops within one source when its messages reach the limit of open requests', () => {
    const { handled, offer, source, state } = setUp();
    const eager = source('eager');
    eager.handleNext = () => {
      eager.waiting--;
      handled.push('eager');
      state.open += 1_000;
      return 100;
    };
    offer(eager, 5);
    expect(handled).to.have.length(3);
  });

  it('admits an exempt source regardless of the limit', () => {
    const { handled, offer, source, state } = setUp(({ name }) => name === 'app');
    state.open = 1_000_000;
    offer(source('a'), 1);
    offer(source('app'), 2);
    expect(handled).to.deep.equal(['app', 'app']);
  });

  it('drops the pending messages of a source that has left', async () => {
    const { handled, offer, source, state, admission } = setUp();
    state.open = 1_000_000;
    const a = source('a');
    offer(a, 1);
    admission.leave(a);
    state.open = 0;
    admission.wake();
    await turns();
    expect(handled).to.deep.equal([]);
  });
});
