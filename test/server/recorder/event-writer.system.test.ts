import { expect } from 'chai';
import type { Event } from '../../../src/core/types/event.js';
import { agentIndex, entry, round } from '../../../src/core/types/ids.js';
import { FIRST_CHECK_ENTRY } from '../../../src/core/types/limits.js';
import type { PeerMessage } from '../../../src/core/types/message.js';
import { confirmationOf, prepareOf } from '../../../src/core/types/leadership-check.js';
import { EventReader } from '../../../src/server/recorder/event-reader.js';
import { EventWriter } from '../../../src/server/recorder/event-writer.js';

const BUFFER_BYTES = 4096;

/** Writes an event and reads it back. Returns the result and its size. */
function roundTrip(event: Event): { event: Event; bytes: number } {
  const writer = new EventWriter();
  writer.turnTo(Buffer.alloc(BUFFER_BYTES));
  expect(writer.event(event)).to.equal(true);
  const reader = new EventReader(writer.bytes);
  const read = reader.event();
  expect(reader.at).to.equal(writer.at);
  return { event: read, bytes: writer.at };
}

const eventOf = (message: PeerMessage): Event => ({ type: 'message', from: agentIndex(2), message });

describe('server: binary encoding of events', () => {
  const check = { entry: entry(FIRST_CHECK_ENTRY + 300), round: round(7) };

  it('encodes leadership checks and their confirmations in six bytes', () => {
    for (const message of [prepareOf(check), confirmationOf(check)]) {
      expect(roundTrip(eventOf(message))).to.deep.equal({ event: eventOf(message), bytes: 6 });
    }
  });

  it('preserves additional fields of such messages', () => {
    for (const message of [
      { ...prepareOf(check), generation: 2 },
      { ...confirmationOf(check), length: 5 },
      { ...confirmationOf(check), committed: entry(5) },
      prepareOf({ ...check, entry: entry(5) }),
    ]) {
      expect(roundTrip(eventOf(message)).event).to.deep.equal(eventOf(message));
    }
  });
});
