import { expect } from 'chai';
import * as fc from 'fast-check';
import { agentIndex, entry, round } from '../../src/core/types/ids.js';
import { MessageType } from '../../src/core/types/message.js';
import type { JournalRecord } from '../../src/core/types/record.js';
import { rawValue } from '../../src/core/types/value.js';
import {
  differenceOfHeader,
  GROUP_HEADER_BYTES,
  GroupBuilder,
  groupHeader,
  hasZeroSector,
  isCutShort,
  isZero,
  lineBytes,
  MAX_GROUP_BYTES,
  MAX_SEGMENT_HEADER_BYTES,
  parseGroupHeader,
  segmentHeader,
  splitGroup,
} from '../../src/journal/format.js';
import { parseRecord } from '../../src/journal/record-reader.js';
import { encodeRecord, RecordWriter } from '../../src/journal/record-writer.js';
import { templateOf } from '../../src/wire/bytes/message-template.js';
import { EncodedCopy, type Encoded } from '../../src/wire/bytes/message-writer.js';
import { RawReader } from '../../src/wire/bytes/raw-reader.js';
import { encodeMessage } from '../../src/wire/codec/encode.js';
import { accepted, AGENTS, decree, learnt, MEMBERS, RECORDS, SELF } from './support.js';

const STAMP = { node: SELF, journal: '0123456789abcdef0123456789abcdef' };

function build(texts: readonly Encoded[], sequence = 7): Buffer {
  const group = new GroupBuilder();
  for (const text of texts) group.append(text);
  return Buffer.from(group.finish(sequence));
}

describe('journal format (spec.md, "Durability")', () => {
  it('decodes every encoded record unchanged', async () => {
    await fc.assert(
      fc.property(RECORDS, (record) => {
        const text = encodeRecord(record, MEMBERS);
        expect(text).not.to.match(/[\n\0]/);
        expect(parseRecord(text, MEMBERS)).to.deep.equal({ ok: true, record });
      }),
    );
  });

  it('writes a raw value without parsing it, with the same bytes as for a string', () => {
    const value = 'a "quoted" value';
    for (const record of [accepted(6, value, 2), learnt(5, value)]) {
      if (!('decree' in record)) throw new Error('no decree');
      const text = encodeRecord(record, MEMBERS);
      const source = new RecordWriter(MEMBERS).write({
        ...record,
        decree: { ...record.decree, value: rawValue(value) },
      });
      expect(source).to.be.an('object');
      expect(lineBytes(source)).to.equal(lineBytes(text));
      // Also after other records, and in a builder that must grow.
      const others = ['first', 'x'.repeat(20_000)];
      expect(build([...others, source])).to.deep.equal(build([...others, text]));
      expect(build(Array<Encoded>(200).fill(source))).to.deep.equal(build(Array<string>(200).fill(text)));
    }
  });

  it('copies the received message only if it matches the record', () => {
    const message = encodeMessage(
      {
        ...{ type: MessageType.AcceptRequest, request: decree('hi'), entry: entry(3), round: round(4) },
        ...{ value: 'hi', committed: entry(2) },
      },
      AGENTS[0],
    );
    const [received] = new RawReader(templateOf(MessageType.AcceptRequest, AGENTS[0]!)).readAll(
      Buffer.from(message),
    )!;
    const value = received!.value;
    const written = (record: JournalRecord, is_copied: boolean): void => {
      if (!('decree' in record)) throw new Error('no decree');
      const raw = new RecordWriter(MEMBERS).write({ ...record, decree: { ...record.decree, value } });
      expect(raw instanceof EncodedCopy).to.equal(is_copied);
      expect(build([raw])).to.deep.equal(build([encodeRecord(record, MEMBERS)]));
    };
    written(accepted(3, 'hi', 4), true);
    written(accepted(4, 'hi', 4), false);
    written(accepted(3, 'hi', 5), false);
    written({ ...accepted(3, 'hi', 4), owner: agentIndex(1) } as JournalRecord, false);
    written(learnt(3, 'hi'), false);
  });

  it('writes a record as its verdict followed by the message in JSON', () => {
    expect(encodeRecord(accepted(3, 'hi', 4), MEMBERS)).to.equal(
      'accepted {"type":4,"fromaddress":"127.0.0.1","fromport":"7001","request":{"id":65537,"no":1,"entry":3},' +
        '"entry":3,"round":4,"value":"hi"}',
    );
  });

  it('decodes every encoded group unchanged', async () => {
    await fc.assert(
      fc.property(fc.array(RECORDS, { minLength: 1, maxLength: 20 }), fc.nat(), (records, sequence) => {
        const texts = records.map((record) => encodeRecord(record, MEMBERS));
        const bytes = build(texts, sequence);
        const header = parseGroupHeader(bytes);
        expect(header).to.include({ sequence, records: records.length });
        const { lines, bad } = splitGroup(bytes.subarray(GROUP_HEADER_BYTES), header!);
        expect(bad).to.equal(undefined);
        expect(lines.map(({ text }) => text)).to.deep.equal(texts);
      }),
    );
  });

  it('builds a correct group after the builder is cleared', () => {
    const group = new GroupBuilder();
    group.append('first');
    group.finish(1);
    group.clear();
    expect(group.append('second')).to.equal(GROUP_HEADER_BYTES);
    expect(Buffer.from(group.finish(2))).to.deep.equal(build(['second'], 2));
  });

  it('rejects a group header that has a flipped bit, is truncated, or has an invalid size', () => {
    const header = groupHeader({ sequence: 5, bytes: 100, records: 2 });
    expect(header.length).to.equal(GROUP_HEADER_BYTES);
    for (let bit = 0; bit < header.length * 8; bit++) {
      const flipped = Buffer.from(header);
      flipped[bit >> 3]! ^= 1 << (bit & 7);
      expect(parseGroupHeader(flipped), `bit ${bit}`).to.equal(undefined);
    }
    expect(parseGroupHeader(header.subarray(0, -1))).to.equal(undefined);
    const large = groupHeader({ sequence: 5, bytes: MAX_GROUP_BYTES + 1, records: 2 });
    expect(parseGroupHeader(large)).to.equal(undefined);
    expect(parseGroupHeader(groupHeader({ sequence: 5, bytes: 0, records: 0 }))).to.equal(undefined);
  });

  it('locates the first corrupt record, and rejects a record count that differs from the header', () => {
    const bytes = build(['a {}', 'b {}', 'c {}']).subarray(GROUP_HEADER_BYTES);
    const header = { sequence: 7, bytes: bytes.length, records: 3 };
    const damaged = Buffer.from(bytes);
    damaged[lineBytes('a {}') + 10]! ^= 1;
    const { lines, bad } = splitGroup(damaged, header);
    expect(lines.map(({ text }) => text)).to.deep.equal(['a {}']);
    expect(bad).to.deep.equal({ start: lineBytes('a {}'), end: 2 * lineBytes('a {}') });
    expect(splitGroup(bytes, { ...header, records: 2 }).bad).to.deep.equal({ start: 0, end: bytes.length });
  });

  it('rejects records with invalid syntax, sender, verdict or commit index', () => {
    const cases: [string, RegExp][] = [
      ['accepted {"type":4', /can't be read/],
      [
        'accepted {"type":4,"fromaddress":"9.9.9.9","fromport":"1","request":{}}',
        /not a member of the cluster/,
      ],
      ['accepted {"type":4,"request":{}}', /not a member of the cluster|can't be read/],
      [
        'used {"type":1,"fromaddress":"127.0.0.1","fromport":"7001","request":{},"round":3}',
        /not a valid verdict of this node/,
      ],
      ['promised {"type":12,"fromaddress":"127.0.0.1","fromport":"7001"}', /not a valid verdict/],
      ['shrugged {"type":1,"fromaddress":"127.0.0.1","fromport":"7001","request":{}}', /not a valid verdict/],
      ['committed {"committed":-1}', /commit index is invalid/],
      ['committed {"committed":9999999999999999}', /commit index is invalid/],
      ['', /can't be read/],
    ];
    for (const [text, reason] of cases) {
      const parsed = parseRecord(text, MEMBERS);
      expect(parsed.ok ? 'accepted' : parsed.reason, text).to.match(reason);
    }
  });

  it('distinguishes foreign, misnumbered and corrupt segment headers', () => {
    const header = segmentHeader(STAMP, 3, 40);
    expect(header.length).to.be.below(MAX_SEGMENT_HEADER_BYTES);
    const longest = { node: { address: 'n'.repeat(253), port: '65535' }, journal: STAMP.journal };
    expect(segmentHeader(longest, 1, 1).length).to.be.below(MAX_SEGMENT_HEADER_BYTES);
    const differ = (stamp = STAMP, number = 3, first = 40) =>
      differenceOfHeader(segmentHeader(stamp, number, first), STAMP, 3, 40);
    expect(differ({ ...STAMP, node: AGENTS[0]! })).to.deep.include({ kind: 'foreign' });
    expect(differ({ ...STAMP, journal: 'ff' })).to.deep.include({ kind: 'foreign' });
    expect(differ(STAMP, 2)).to.deep.equal({ kind: 'foreign', reason: 'it is segment 2' });
    expect(differ(STAMP, 3, 42)).to.deep.equal({ kind: 'groups-missing', first: 42 });
    expect(differ(STAMP, 3, 39)).to.deep.include({ kind: 'foreign' });
    header[20]! ^= 1;
    expect(differenceOfHeader(header, STAMP, 3, 40)).to.deep.equal({ kind: 'damaged' });
  });

  it('distinguishes truncation and zeroed sectors from other corruption', () => {
    const bytes = Buffer.alloc(1500, 'x');
    const bad = { start: 100, end: 1500 };
    expect(isCutShort(bytes, bad, 1500)).to.equal(false);
    expect(hasZeroSector(bytes, 0, bad)).to.equal(false);
    expect(isCutShort(bytes.subarray(0, 1499), bad, 1500)).to.equal(true);
    bytes.fill(0, 512, 1023);
    expect(hasZeroSector(bytes, 0, bad)).to.equal(false);
    bytes[1023] = 0;
    expect(hasZeroSector(bytes, 0, bad)).to.equal(true);
    expect(hasZeroSector(bytes, 1, bad), 'at an offset where no sector is entirely zero').to.equal(false);
    expect(isCutShort(bytes, bad, 1500)).to.equal(false);
    bytes[1499] = 0;
    expect(isCutShort(bytes, bad, 1500)).to.equal(true);
    expect(hasZeroSector(Buffer.from('\0'), 512, { start: 0, end: 1 })).to.equal(true);
  });

  it('detects an all-zero buffer of any length', () => {
    for (const length of [0, 1, 65_535, 65_536, 65_537, 200_000]) {
      const bytes = Buffer.alloc(length);
      expect(isZero(bytes)).to.equal(true);
      if (length === 0) continue;
      bytes[length - 1] = 1;
      expect(isZero(bytes), `${length}`).to.equal(false);
    }
  });

  it("writes a member index as that member's address", () => {
    const record = { verdict: 'promised', owner: agentIndex(2) } as const;
    const text = encodeRecord({ ...record, round: 5 as never, entry: 0 as never }, MEMBERS);
    expect(text).to.include('"fromport":"7003"');
  });
});
