import { expect } from 'chai';
import type { Event } from '../../../src/core/types/event.js';
import { agentIndex, entry, round } from '../../../src/core/types/ids.js';
import { FIRST_CHECK_ENTRY } from '../../../src/core/types/limits.js';
import type { PeerMessage } from '../../../src/core/types/message.js';
import { confirmationOf, prepareOf } from '../../../src/core/types/leadership-check.js';
import { EventReader } from '../../../src/server/recorder/event-reader.js';
import { EventWriter } from '../../../src/server/recorder/event-writer.js';

const ROOM_BYTES = 4096;

/** What is read of an event that was noted, and how many bytes it took. */
function noted(event: Event): { event: Event; bytes: number } {
  const writer = new EventWriter();
  writer.turnTo(Buffer.alloc(ROOM_BYTES));
  expect(writer.event(event)).to.equal(true);
  const reader = new EventReader(writer.bytes);
  const read = reader.event();
  expect(reader.at).to.equal(writer.at);
  return { event: read, bytes: writer.at };
}

const said = (message: PeerMessage): Event => ({ type: 'message', from: agentIndex(2), message });

describe('server: notes of events', () => {
  const probed = { entry: entry(FIRST_CHECK_ENTRY + 300), round: round(7) };

  it('hold probes and their answers in a few bytes', () => {
    for (const message of [prepareOf(probed), confirmationOf(probed)])
      expect(noted(said(message))).to.deep.equal({ event: said(message), bytes: 6 });
  });

  it('leave nothing out that one says beside it', () => {
    for (const message of [
      { ...prepareOf(probed), generation: 2 },
      { ...confirmationOf(probed), length: 5 },
      { ...confirmationOf(probed), committed: entry(5) },
      prepareOf({ ...probed, entry: entry(5) }),
    ])
      expect(noted(said(message)).event).to.deep.equal(said(message));
  });
});
