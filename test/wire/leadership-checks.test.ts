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

const probes = fc
  .tuple(
    fc.oneof(fc.nat(), fc.nat({ max: Number.MAX_SAFE_INTEGER - FIRST_CHECK_ENTRY })),
    fc.oneof(fc.nat(), fc.nat({ max: MAX_ROUND - 1 })),
    fc.boolean(),
  )
  .map(([n, r, isAsked]) => {
    const probed = { entry: entry(FIRST_CHECK_ENTRY + n), round: round(r) };
    return isAsked ? prepareOf(probed) : confirmationOf(probed);
  });

/** What is taken is what the codec reads, of the one who has sent it. */
function expectSame(text: string): void {
  const taken = reader.read(Buffer.from(text));
  if (taken === undefined) return;
  expect(decodeMessage(text), text).to.deep.equal({ ok: true, message: taken, from: PEER });
  expect(isPlainCheck(taken)).to.equal(true);
}

describe('wire, probes and their answers', () => {
  it('are read from their bytes as the codec reads them', () => {
    fc.assert(
      fc.property(probes, (probe) => {
        expect(reader.read(Buffer.from(encodeMessage(probe, PEER)))).to.deep.equal(probe);
        expectSame(encodeMessage(probe, PEER));
      }),
    );
  });

  it('are left to the codec when anything about them is different', () => {
    const others = fc.oneof(messagesByType[MessageType.Prepare]!, messagesByType[MessageType.Promise]!);
    fc.assert(fc.property(others, (message) => expectSame(encodeMessage(message, PEER))));
    fc.assert(
      fc.property(probes, edits, (probe, changes) => expectSame(edited(encodeMessage(probe, PEER), changes))),
      { numRuns: 2000 },
    );
  });
});
