import { expect } from 'chai';
import { agentIndex, connectionId, position } from '../../src/core/types/ids.js';
import { traceEffect, traceEvent } from '../../src/driver/trace.js';
import { MessageType } from '../../src/core/types/message.js';
import { encodeMessage } from '../../src/wire/codec/codec.js';
import { templateOf } from '../../src/wire/bytes/message-template.js';
import { RawReader } from '../../src/wire/bytes/raw-reader.js';
import { recordingLog } from '../net/support.js';
import { accepted, acceptRequest, decree } from '../support/make.js';

const LEADER = { address: '127.0.0.1', port: '7001' };

describe('driver, trace logging', () => {
  const proposal = acceptRequest(7, 2, decree('x', 65_537, 3), 5);
  const [raw] =
    new RawReader(templateOf(MessageType.AcceptRequest, LEADER)).readAll(
      Buffer.from(encodeMessage(proposal, LEADER)),
    ) ?? [];

  it('logs the entry, round and request of sent and received messages, with raw or decoded values', () => {
    for (const message of [proposal, raw!]) {
      const { log, lines } = recordingLog();
      traceEvent(log, { type: 'message', from: agentIndex(0), message });
      const details = { from: 0, entry: 7, round: 2, committed: 5, id: 65_537, no: 3 };
      expect(lines.all[0]).to.deep.include({ code: 'receive', text: 'received AcceptRequest', details });
    }
    const { log, lines } = recordingLog();
    const message = accepted(7, 2, decree('x', 65_537, 3));
    traceEffect(log, { type: 'send', to: agentIndex(0), message, after: position(9), alone: false });
    const details = { to: 0, after: 9, entry: 7, round: 2, id: 65_537, no: 3 };
    expect(lines.all[0]).to.deep.include({ code: 'send', text: 'sending Accepted', details });
  });

  it('logs journal records and client requests', () => {
    const { log, lines } = recordingLog();
    const { request, entry, round, value } = proposal;
    const record = {
      verdict: 'accepted',
      entry,
      round,
      owner: agentIndex(0),
      decree: { ...request, value },
    } as const;
    traceEffect(log, { type: 'persist', record, position: position(4) });
    traceEvent(log, {
      type: 'client',
      connection: connectionId(8),
      message: { type: 7, request, entry, value: 'x' },
    });
    expect(lines.all.map(({ code, details }) => ({ code, details }))).to.deep.equal([
      { code: 'persist-accepted', details: { position: 4, entry: 7, round: 2 } },
      { code: 'request', details: { connection: 8, entry: 7, id: 65_537, no: 3 } },
    ]);
  });
});
