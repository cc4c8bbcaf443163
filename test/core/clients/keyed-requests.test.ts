import { expect } from 'chai';
import { decreeOfConfiguration, KEYS_FORMAT, OWNERS_FORMAT } from '../../../src/core/types/configuration.js';
import { entry } from '../../../src/core/types/ids.js';
import { MAX_VALUE_COST } from '../../../src/core/types/limits.js';
import { CLIENT_IDS_PER_ROUND, MessageType } from '../../../src/core/types/message.js';
import { KeyEnabler, type KeyEnablerOptions } from '../../../src/driver/key-enabler.js';
import { restorePart, splitState } from '../../../src/recording/large-collections.js';
import { pack } from '../../../src/recording/pack.js';
import { newRedaction } from '../../../src/recording/redact.js';
import { unpack } from '../../../src/recording/unpack.js';
import { attachmentOf, newAttachmentName } from '../../../src/snapshots/attachments.js';
import { accepted, ask, hello } from '../../support/make.js';
import { OneAgent } from '../../support/one-agent.js';

const KEY = 1234 * CLIENT_IDS_PER_ROUND;
const CONFIGURATION = { no: 1, cluster: 'c', format: KEYS_FORMAT };

/** Returns a leader whose client has sent the first keyed request. */
function submitted(value = 'a'): OneAgent {
  return new OneAgent()
    .lead()
    .client(1, hello())
    .client(1, ask(5, value, KEY));
}

function chooseFormat(one: OneAgent): OneAgent {
  return one.message(1, accepted(0, one.state.proposer.term!.round, decreeOfConfiguration(CONFIGURATION)));
}

/** Returns a leader that has executed that request at entry 1. */
function executed(): OneAgent {
  const one = submitted().step({ type: 'configure', configuration: CONFIGURATION });
  return chooseFormat(one).accept(1, 'a', KEY, 5);
}

/** Calls a `KeyEnabler` once for this leader. */
function enable(one: OneAgent, changes: Partial<KeyEnablerOptions> = {}): OneAgent {
  new KeyEnabler({
    state: one.state,
    has_attachments: false,
    whyNotAll: () => undefined,
    newConfiguration: () => ({ ...CONFIGURATION, format: 2 }),
    dispatch: (event) => void one.step(event),
    after: () => () => undefined,
    ...changes,
  }).enable();
  return one;
}

describe('core, keyed requests (spec.md, "Keyed requests")', () => {
  it('proposes the first one after the format is chosen', () => {
    const one = submitted();
    expect(one.effects.map(({ type }) => type))
      .to.include('enable-keys')
      .and.not.include('send');
    expect(
      one
        .client(2, hello())
        .client(2, ask(6, 'b', KEY))
        .of('enable-keys'),
    ).to.be.empty;
    enable(one);
    expect(one.state.proposer.term!.in_flight.size).to.equal(1);
    expect(chooseFormat(one).state.proposer.term!.in_flight.size).to.equal(2);
    expect(one.accept(1, 'a', KEY, 5).replyTexts()).to.eql(['5: a at 1']);
  });

  for (const [size, value] of [
    ['small', 'a'],
    ['large', 'x'.repeat(MAX_VALUE_COST + 1)],
  ]) {
    it(`refuses a ${size} one while a member lacks the format, and checks again for the next`, () => {
      const one = enable(submitted(value), { whyNotAll: () => 'member 2 is old' });
      expect(one.replies()[0]).to.include({
        error: 'change-refused: cannot enable idempotency keys: member 2 is old',
      });
      expect(one.sent(MessageType.AcceptRequest)).to.be.empty;
      expect(one.client(1, ask(5, 'a', KEY)).of('enable-keys')).to.have.length(1);
    });
  }

  it('refuses it in a log that replicates files', () => {
    expect(enable(submitted(), { has_attachments: true }).replyTexts()).to.eql(['5: change-refused']);
    const one = submitted();
    one.state.learner.configuration = { cluster: 'c', format: OWNERS_FORMAT };
    expect(enable(one).replyTexts()).to.eql(['5: change-refused']);
  });

  it('never takes a value of its format for the name of an attachment', () => {
    const name = newAttachmentName(Buffer.from('x'));
    const value = JSON.stringify({ part: name });
    expect([attachmentOf(value, OWNERS_FORMAT), attachmentOf(value, KEYS_FORMAT)]).to.eql([name, undefined]);
  });

  it('recognizes a retry and another value in any session, also after compaction', () => {
    const one = executed().client(2, hello());
    expect(one.client(2, ask(5, 'a', KEY)).replyTexts(2)).to.eql(['5: a at 1']);
    expect(one.client(2, ask(5, 'b', KEY)).replyTexts(2)).to.eql(['5: number-reused']);
    one.step({ type: 'compacted', first: entry(2) });
    one.state.clients.answers.cache.keep(entry(1), 'response');
    expect(one.client(2, ask(5, 'a', KEY)).replyTexts(2)).to.eql(['5: response at 1']);
    expect(one.client(2, ask(5, 'b', KEY)).replyTexts(2)).to.eql(['5: number-reused']);
  });

  it('accepts its id neither for a read nor as a session', () => {
    const one = executed();
    expect(one.client(1, { ...ask(5, 'a', KEY), read: true }).replyTexts()).to.eql(['5: foreign-id']);
    expect(one.client(2, hello(KEY)).replyTexts(2)).to.eql(['0: no-such-session']);
  });

  it('records the keys, without their digests if the values are redacted', () => {
    const { state } = executed();
    const { rest, parts } = splitState(state);
    expect(JSON.stringify(pack([...parts], newRedaction()))).to.include('"value_digest":0}');
    const replayed = unpack(pack(rest)) as typeof state;
    for (const [name, part] of parts) restorePart(replayed, name, unpack(pack(part)));
    expect(replayed.learner.sessions).to.eql(state.learner.sessions);
  });
});
