import { expect } from 'chai';
import fc from 'fast-check';
import { entry, round } from '../../src/core/types/ids.js';
import { MAX_ROUND, FIRST_CHECK_ENTRY } from '../../src/core/types/limits.js';
import { MessageType } from '../../src/core/types/message.js';
import { confirmationOf, isPlainCheck, prepareOf } from '../../src/core/types/leadership-check.js';
import { LeadershipCheckReader } from '../../src/wire/bytes/leadership-check-reader.js';
import { decodeMessage, encodeMessage } from '../../src/wire/codec/codec.js';
import { edited, edits, messagesByType } from './arbitraries.js';

const PEER = { address: '127.0.0.1', port: '7001' };
const reader = new LeadershipCheckReader(PEER);

const checks = fc
  .tuple(
    fc.oneof(fc.nat(), fc.nat({ max: Number.MAX_SAFE_INTEGER - FIRST_CHECK_ENTRY })),
    fc.oneof(fc.nat(), fc.nat({ max: MAX_ROUND - 1 })),
    fc.boolean(),
  )
  .map(([n, r, isRequest]) => {
    const probed = { entry: entry(FIRST_CHECK_ENTRY + n), round: round(r) };
    return isRequest ? prepareOf(probed) : confirmationOf(probed);
  });

/** Asserts that any message that the fast path reads equals the codec's result, including the sender. */
function expectSame(text: string): void {
  const taken = reader.read(Buffer.from(text));
  if (taken === undefined) return;
  expect(decodeMessage(text), text).to.deep.equal({ ok: true, message: taken, from: PEER });
  expect(isPlainCheck(taken)).to.equal(true);
}

describe('wire, fast path for leadership checks', () => {
  it('reads checks and confirmations exactly as the codec does', () => {
    fc.assert(
      fc.property(checks, (check) => {
        expect(reader.read(Buffer.from(encodeMessage(check, PEER)))).to.deep.equal(check);
        expectSame(encodeMessage(check, PEER));
      }),
    );
  });

  it('agrees with the codec or falls back to it, for other and edited messages', () => {
    const others = fc.oneof(messagesByType[MessageType.Prepare]!, messagesByType[MessageType.Promise]!);
    fc.assert(fc.property(others, (message) => expectSame(encodeMessage(message, PEER))));
    fc.assert(
      fc.property(checks, edits, (check, changes) => expectSame(edited(encodeMessage(check, PEER), changes))),
      { numRuns: 2000 },
    );
  });
});
