import { indexOfName, nameOf } from '../core/types/address.js';
import { decreeOf } from '../core/types/decree.js';
import { agentIndex, entry, type AgentIndex } from '../core/types/ids.js';
import { MessageType } from '../core/types/message.js';
import type { JournalRecord } from '../core/types/record.js';
import { decodeMessage } from '../wire/codec/codec.js';
import { matchesAt } from '../wire/bytes/cursor.js';
import { templateOf } from '../wire/bytes/message-template.js';
import { RawReader } from '../wire/bytes/raw-reader.js';
import { Slab } from '../wire/bytes/slab.js';
import { ACCEPTED_BYTES, CHECKSUM_BYTES, LEARNT_BYTES, type Members, type RecordLine } from './format.js';

/** The result of parsing the output of `encodeRecord` (spec.md, "Durability"). */

export type Parsed =
  | { readonly ok: true; readonly record: JournalRecord }
  | { readonly ok: false; readonly reason: string };

/** An agent whose messages appear in the journal, with the fast readers for them. */
interface Sender {
  readonly agent: AgentIndex;
  readonly proposals: RawReader<typeof MessageType.AcceptRequest>;
  readonly chosen: RawReader<typeof MessageType.LogResponse>;
}

/**
 * Reads journal records in order. A record with a decree takes a fast path if it is byte for byte in the form
 * that this release writes: it is not decoded, and its value stays raw in a copy of its line.
 */
export class RecordReader {
  readonly #members: Members;
  /** The founding members, followed by others as they are encountered. */
  readonly #senders: Sender[];
  readonly #accepted = new Slab();
  readonly #learnt = new Slab();
  /** The sender of the last record with a decree. The next one usually has the same sender. */
  #sender = 0;

  constructor(members: Members) {
    this.#members = members;
    this.#senders = members.agents.map((_, i) => this.#newSender(agentIndex(i)));
  }

  #newSender(agent: AgentIndex): Sender {
    const name = nameOf(this.#members.agents, agent);
    return {
      agent,
      proposals: new RawReader(templateOf(MessageType.AcceptRequest, name), this.#accepted),
      chosen: new RawReader(templateOf(MessageType.LogResponse, name), this.#learnt),
    };
  }

  read(line: RecordLine): Parsed {
    const record = this.#readAccepted(line) ?? this.#readLearnt(line);
    if (record !== undefined) return { ok: true, record };
    const parsed = parseRecord(line.text, this.#members);
    if (parsed.ok) this.#meet(parsed.record);
    return parsed;
  }

  #meet(record: JournalRecord): void {
    if (record.verdict !== 'accepted' && record.verdict !== 'learnt') return;
    const agent = record.verdict === 'accepted' ? record.owner : record.peer;
    if (!this.#senders.some((known) => known.agent === agent)) this.#senders.push(this.#newSender(agent));
  }

  #readAccepted({ bytes, start, end }: RecordLine): JournalRecord | undefined {
    const at = behind(ACCEPTED_BYTES, bytes, start);
    const message = at && this.#bySender(({ proposals }) => proposals.read(bytes, at, end - 1));
    // An `accepted` record has no commit index. Any other form is left to the general decoder.
    if (!message || message.committed !== 0) return undefined;
    const { entry, round, request, value } = message;
    return { verdict: 'accepted', entry, round, owner: this.#last, decree: decreeOf(request, value) };
  }

  #readLearnt({ bytes, start, end }: RecordLine): JournalRecord | undefined {
    const at = behind(LEARNT_BYTES, bytes, start);
    const message = at && this.#bySender(({ chosen }) => chosen.read(bytes, at, end - 1));
    if (!message) return undefined;
    const { entry, request, value } = message;
    return { verdict: 'learnt', entry, peer: this.#last, decree: decreeOf(request, value) };
  }

  get #last(): AgentIndex {
    return this.#senders[this.#sender]?.agent ?? this.#members.self;
  }

  /** Tries the reader of each sender, starting with the last successful one. */
  #bySender<T>(read: (sender: Sender) => T | undefined): T | undefined {
    const count = this.#senders.length;
    for (let tried = 0; tried < count; tried++) {
      const place = (this.#sender + tried) % count;
      const sender = this.#senders[place];
      const found = sender && read(sender);
      if (found === undefined) continue;
      this.#sender = place;
      return found;
    }
    return undefined;
  }
}

/** The start of the message in the line at `start`, if the line has this verdict. */
function behind(verdict: Buffer, bytes: Buffer, start: number): number | undefined {
  const at = start + CHECKSUM_BYTES;
  return matchesAt(bytes, at, verdict) ? at + verdict.length : undefined;
}

const COMMITTED = /^\{"committed":(\d{1,16})\}$/;

/** The inverse of `encodeRecord`. */
export function parseRecord(text: string, members: Members): Parsed {
  const space = text.indexOf(' ');
  const verdict = text.slice(0, space);
  const source = text.slice(space + 1);
  if (verdict === 'committed') return parseCommitted(source);
  const decoded = decodeMessage(source);
  if (!decoded.ok) return refused(`its message can't be read (${decoded.text})`);
  const { message, from } = decoded;
  const sender = from && indexOfName(members.agents, from);
  if (sender === undefined) return refused('the sender of its message is not a member of the cluster');
  if (message.type === MessageType.Prepare) {
    const { entry, round, generation } = message;
    if (verdict === 'promised') {
      const record = { verdict, round, owner: sender, entry } as const;
      return { ok: true, record: generation === undefined ? record : { ...record, generation } };
    }
    if (verdict === 'used' && sender === members.self) return { ok: true, record: { verdict, round, entry } };
  }
  if (message.type === MessageType.AcceptRequest && verdict === 'accepted') {
    const { entry, round } = message;
    return {
      ok: true,
      record: { verdict, entry, round, owner: sender, decree: decreeOf(message.request, message.value) },
    };
  }
  if (message.type === MessageType.LogResponse && verdict === 'learnt') {
    return {
      ok: true,
      record: {
        verdict,
        entry: message.entry,
        peer: sender,
        decree: decreeOf(message.request, message.value),
      },
    };
  }
  return refused(`"${verdict}" is not a valid verdict of this node for a message of type ${message.type}`);
}

function parseCommitted(source: string): Parsed {
  const committed = Number(COMMITTED.exec(source)?.[1] ?? NaN);
  if (!Number.isSafeInteger(committed)) return refused('its commit index is invalid');
  return { ok: true, record: { verdict: 'committed', committed: entry(committed) } };
}

function refused(reason: string): Parsed {
  return { ok: false, reason };
}

/** The start of the message in the line at `start`, if that record contains a decree. */
export function decreeStart(bytes: Buffer, start: number): number | undefined {
  return behind(ACCEPTED_BYTES, bytes, start) ?? behind(LEARNT_BYTES, bytes, start);
}
