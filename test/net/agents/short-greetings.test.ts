import { expect } from 'chai';
import * as fc from 'fast-check';
import { entry } from '../../../src/core/types/ids.js';
import { MessageType, type Empty, type Greeting } from '../../../src/core/types/message.js';
import { PeerReader } from '../../../src/net/agents/peer-reader.js';
import { ShortGreetings } from '../../../src/net/agents/short-greetings.js';
import { decodeMessage, encodeMessage } from '../../../src/wire/codec/codec.js';

const { greeting: BLANK } = (decodeMessage('{"greeting":{}}') as { message: Required<Empty> }).message;

interface Datagram {
  readonly original: Greeting;
  readonly fields: Pick<Empty, 'greeting' | 'repeat'>;
}

/** One end of a link, which counts and echoes as `Greetings` does. */
class End {
  readonly #codec = new ShortGreetings();
  state: Greeting;

  constructor(first_count: number, more: Partial<Greeting> = {}) {
    const life = `life${first_count}`;
    this.state = { ...BLANK, life, count: first_count, time_ms: 1e12, accepts_repeat: true, ...more };
  }

  change(fields: Partial<Greeting>): void {
    this.state = { ...this.state, ...fields };
  }

  send(): Datagram {
    this.change({ count: this.state.count + 2, time_ms: this.state.time_ms! + 200 });
    return { original: this.state, fields: this.#codec.shorten(this.state) };
  }

  /** Returns whether the greeting was accepted, in which case it must be the original. */
  receive({ original, fields }: Datagram): boolean {
    const greeting = this.restore(fields);
    if (greeting === undefined) return false;
    expect(greeting).to.deep.equal(original);
    this.change({ heard: greeting.count });
    return true;
  }

  restore(fields: Datagram['fields']): Greeting | undefined {
    return this.#codec.restore(fields);
  }
}

const formOf = ({ fields }: Datagram): string => (fields.repeat === undefined ? 'full' : 'short');

/** Exchanges greetings without loss, and returns the forms of those from `a`. */
function exchange(a: End, b: End, times: number): string[] {
  return Array.from({ length: times }, () => {
    const datagram = a.send();
    expect(b.receive(datagram)).to.equal(true);
    expect(a.receive(b.send())).to.equal(true);
    return formOf(datagram);
  });
}

function settledPair(): [End, End] {
  const ends: [End, End] = [new End(1e14), new End(5e13)];
  expect(exchange(...ends, 5).at(-1)).to.equal('short');
  return ends;
}

describe('net: short greetings', () => {
  it('shortens nearly all greetings of an idle link, to less than 45 bytes', () => {
    const [a, b] = settledPair();
    const forms = exchange(a, b, 1_000);
    expect(forms.filter((form) => form === 'full')).to.have.lengthOf.within(1, 4);
    expect(encodeMessage({ type: MessageType.Empty, ...a.send().fields }, undefined)).to.have.length.below(
      45,
    );
  });

  for (const [what, fields] of [
    ['a changed field', { committed: entry(7) }],
    ['a new field', { links: '3:tcp' }],
    ['a clock that was set back', { time_ms: 1e11 }],
  ] as const) {
    it(`sends ${what} at once, in a full greeting`, () => {
      const [a, b] = settledPair();
      a.change(fields);
      expect(exchange(a, b, 2)).to.deep.equal(['full', 'short']);
    });
  }

  it('repeats a change in full until the peer has echoed it', () => {
    const [a, b] = settledPair();
    a.change({ obstacle: 'no leader is known' });
    a.send();
    a.receive(b.send());
    expect(exchange(a, b, 2)).to.deep.equal(['full', 'short']);
  });

  it('sends only full greetings to a peer of an earlier release', () => {
    const [a] = settledPair();
    const older = new End(7e13, { accepts_repeat: undefined });
    a.receive(older.send());
    expect(new Set(exchange(a, older, 10))).to.deep.equal(new Set(['full']));
  });

  it('returns to full greetings after three if the peer has restarted and cannot reply', () => {
    const [a] = settledPair();
    const restarted = new End(7e13);
    const accepted = Array.from({ length: 5 }, () => restarted.receive(a.send()));
    expect(accepted).to.deep.equal([false, false, false, true, true]);
  });

  it('loses no greeting when only the replies are lost', () => {
    const [a, b] = settledPair();
    for (let i = 0; i < 20; i++) expect(b.receive(a.send())).to.equal(true);
  });

  it('never restores another greeting than was sent, and recovers from loss, replay and restarts', async () => {
    const step = fc.tuple(
      fc.constantFrom('send', 'send', 'deliver', 'deliver', 'replay', 'change', 'restart'),
      fc.constantFrom(0, 1),
      fc.nat(),
    );
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 200, size: 'max' }), (steps) => {
        const ends = settledPair();
        const sent: [Datagram[], Datagram[]] = [[ends[0].send()], [ends[1].send()]];
        for (const [i, [action, side, n]] of steps.entries()) {
          const other = ends[1 - side]!;
          if (action === 'send') sent[side].push(ends[side].send());
          else if (action === 'deliver') other.receive(sent[side].at(-1)!);
          else if (action === 'replay') other.receive(sent[side][n % sent[side].length]!);
          else if (action === 'change') ends[side].change({ reached: n % 3 });
          else ends[side] = new End((1 + ((7 * i) % 211)) * 1e6);
        }
        for (let i = 0; i < 5; i++) {
          ends[1].receive(ends[0].send());
          ends[0].receive(ends[1].send());
        }
        expect(exchange(...ends, 5).at(-1)).to.equal('short');
      }),
      { seed: 1 },
    );
  });

  it('ignores a malformed repeat, an unknown base and a number that is too large', () => {
    const [a, b] = settledPair();
    const [base] = a.send().fields.repeat!.split(',');
    expect(b.restore({ repeat: `${base},1,1,1` })).to.not.equal(undefined);
    for (const repeat of ['x', `${base},1,1`, `${base},-1,1,1`, '5,1,1,1', `${base},${2 ** 53 - 1},1,1`]) {
      expect(b.restore({ repeat }), repeat).to.equal(undefined);
    }
  });

  it('accepts no other message without a sender', () => {
    const peer = { address: '127.0.0.1', port: '7002' };
    const reader = new PeerReader(peer, peer, () => undefined);
    const isRead = (text: string): boolean => reader.read(Buffer.from(text)) !== undefined;
    expect(isRead('{"repeat":"1,1,1,1"}')).to.equal(true);
    for (const text of [
      '{}',
      '{"repeat":"1,1,1,1","greeting":{}}',
      '{"repeat":"1,1,1,1","ticket":"a"}',
      '{"type":15,"repeat":"1,1,1,1"}',
      '{"fromaddress":"127.0.0.1","fromport":"7003","repeat":"1,1,1,1"}',
    ]) {
      expect(isRead(text), text).to.equal(false);
    }
  });
});
