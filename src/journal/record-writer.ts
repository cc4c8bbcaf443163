import { nameOf, sameAddress } from '../core/types/address.js';
import { NO_REQUEST, type Decree } from '../core/types/decree.js';
import { entry as entryOf, type AgentIndex } from '../core/types/ids.js';
import { MessageType, type Message } from '../core/types/message.js';
import type { JournalRecord } from '../core/types/record.js';
import { encodeMessage } from '../wire/codec/encode.js';
import type { MessageOrigin } from '../core/types/value.js';
import { EncodedCopy, MessageWriter, type Encoded } from '../wire/bytes/message-writer.js';
import { ACCEPTED_BYTES, LEARNT_BYTES, type Members } from './format.js';

type WithDecree = Extract<JournalRecord, { readonly decree: Decree }>;

/** Encodes journal records. */
export class RecordWriter {
  /** One writer per agent, for the AcceptRequests and LogResponses that it sent. */
  readonly #writers: (MessageWriter | undefined)[] = [];
  /** The origin of the last copied message. The next one usually has the same. */
  #copied: { readonly frame: MessageOrigin; readonly sender: AgentIndex } | undefined;

  constructor(private readonly members: Members) {}

  write(record: JournalRecord): Encoded {
    if (!('decree' in record)) return encodeRecord(record, this.members);
    const raw = this.#copy(record) ?? this.#writerFor(record).writeRaw(messageOf(record));
    return raw ?? encodeRecord(record, this.members);
  }

  /** Reuses the bytes of the message that the value arrived in, if that message matches the record. */
  #copy(record: WithDecree): EncodedCopy | undefined {
    const { value } = record.decree;
    if (typeof value === 'string' || value.frame === undefined || value.entry !== record.entry) {
      return undefined;
    }
    const is_vote = record.verdict === 'accepted';
    if (is_vote && value.round !== record.round) return undefined;
    if (
      !this.#isFrom(
        value.frame,
        is_vote ? MessageType.AcceptRequest : MessageType.LogResponse,
        senderOf(record),
      )
    ) {
      return undefined;
    }
    return new EncodedCopy(is_vote ? ACCEPTED_BYTES : LEARNT_BYTES, value);
  }

  #isFrom(frame: MessageOrigin, type: MessageType, sender: AgentIndex): boolean {
    if (frame.type !== type || frame.from === undefined) return false;
    if (this.#copied?.frame === frame && this.#copied.sender === sender) return true;
    const is_same = sameAddress(frame.from, nameOf(this.members.agents, sender));
    if (is_same) this.#copied = { frame, sender };
    return is_same;
  }

  #writerFor(record: WithDecree): MessageWriter {
    const sender = senderOf(record);
    this.#writers[sender] ??= new MessageWriter(nameOf(this.members.agents, sender), verdictOn);
    return this.#writers[sender];
  }
}

function verdictOn(type: MessageType): string {
  return type === MessageType.LogResponse ? 'learnt ' : 'accepted ';
}

/** The sender of the message that a record stores. */
function senderOf(record: WithDecree): AgentIndex {
  return record.verdict === 'accepted' ? record.owner : record.peer;
}

/**
 * The message that a record stores. It omits the commit index, on which a vote does not depend and which has
 * its own record.
 */
function messageOf(record: WithDecree): Message {
  const { entry, decree } = record;
  const { value } = decree;
  if (record.verdict === 'learnt') return { type: MessageType.LogResponse, request: decree, entry, value };
  const { round } = record;
  return {
    type: MessageType.AcceptRequest,
    request: decree,
    entry,
    round,
    value,
    committed: NO_NOTIFICATION,
  };
}

const NO_NOTIFICATION = entryOf(0);

/** The text of a record: its verdict and its source message. */
export function encodeRecord(record: JournalRecord, members: Members): string {
  return `${record.verdict} ${encodeSource(record, members)}`;
}

function encodeSource(record: JournalRecord, { agents, self }: Members): string {
  switch (record.verdict) {
    case 'used':
    case 'promised': {
      const { entry, round } = record;
      const proposer = nameOf(agents, record.verdict === 'used' ? self : record.owner);
      const prepare = { type: MessageType.Prepare, request: NO_REQUEST, entry, round };
      const { generation } = record as JournalRecord & { readonly generation?: number };
      return encodeMessage(generation === undefined ? prepare : { ...prepare, generation }, proposer);
    }
    case 'accepted':
    case 'learnt':
      return encodeMessage(messageOf(record), nameOf(agents, senderOf(record)));
    case 'committed':
      return `{"committed":${record.committed}}`;
  }
}
