import { expect } from 'chai';
import * as fc from 'fast-check';
import { agentIndex, entry, round } from '../../src/core/types/ids.js';
import {
  GROUP_HEADER_BYTES,
  GroupBuilder,
  parseGroupHeader,
  splitGroup,
  type RecordLine,
} from '../../src/journal/format.js';
import { parseRecord, RecordReader, type Parsed } from '../../src/journal/record-reader.js';
import { encodeRecord } from '../../src/journal/record-writer.js';
import { edited, edits } from '../wire/arbitraries.js';
import { accepted, AGENTS, decree, learnt, MEMBERS, plainRecord, RECORDS } from './support.js';

/** Returns the line of `text` as the second record of a group. */
function lineOf(text: string): RecordLine {
  const group = new GroupBuilder();
  group.append('first');
  group.append(text);
  const bytes = group.finish(1);
  const { lines } = splitGroup(bytes.subarray(GROUP_HEADER_BYTES), parseGroupHeader(bytes)!);
  return lines[1]!;
}

function plain(parsed: Parsed): Parsed {
  return parsed.ok ? { ok: true, record: plainRecord(parsed.record) } : parsed;
}

/** Typical records, with printable values. */
const USUAL = fc
  .tuple(fc.integer({ min: 1, max: 9_999 }), fc.nat({ max: 3 }), fc.string({ minLength: 1 }))
  .chain(([n, at, value]) => fc.constantFrom(accepted(n, value, at), learnt(n, value)));

function isFromBytes(parsed: Parsed): boolean {
  return parsed.ok && 'decree' in parsed.record && typeof parsed.record.decree.value === 'object';
}

describe('journal: fast path for records', () => {
  const reader = new RecordReader(MEMBERS);

  it('decodes every record unchanged', async () => {
    let from_bytes = 0;
    await fc.assert(
      fc.property(fc.oneof(RECORDS, USUAL), (record) => {
        const text = encodeRecord(record, MEMBERS);
        const read = reader.read(lineOf(text));
        if (isFromBytes(read)) from_bytes++;
        expect(plain(read)).to.deep.equal(plain({ ok: true, record }));
      }),
      { numRuns: 1_000 },
    );
    expect(from_bytes).to.be.above(300);
  });

  it('accepts records from every member, and rejects other senders', () => {
    AGENTS.forEach((agent, sender) => {
      const [at, by] = [entry(3), agentIndex(sender)];
      for (const record of [
        { verdict: 'accepted', entry: at, round: round(4), owner: by, decree: decree('hi') },
        { verdict: 'learnt', entry: at, peer: by, decree: decree('hi') },
      ] as const) {
        const text = encodeRecord(record, MEMBERS);
        const read = reader.read(lineOf(text));
        expect(isFromBytes(read)).to.equal(true);
        expect(plain(read)).to.deep.equal(plain(parseRecord(text, MEMBERS)));
        const foreign = text.replace(`"fromport":"${agent.port}"`, '"fromport":"9"');
        expect(reader.read(lineOf(foreign))).to.deep.equal({
          ok: false,
          reason: 'the sender of its message is not a member of the cluster',
        });
      }
    });
  });

  it('agrees with the text parser on edited records', async () => {
    await fc.assert(
      fc.property(fc.oneof(RECORDS, USUAL), edits, (record, edit) => {
        const line = lineOf(edited(encodeRecord(record, MEMBERS), edit).replaceAll('\n', ' '));
        expect(plain(reader.read(line))).to.deep.equal(plain(parseRecord(line.text, MEMBERS)));
      }),
      { numRuns: 2_000 },
    );
    for (const suffix of [',"committed":5}', '} ', '}}', '']) {
      for (const record of [accepted(3, 'hi', 4), learnt(3, 'hi')]) {
        const text = encodeRecord(record, MEMBERS).slice(0, -1) + suffix;
        expect(plain(reader.read(lineOf(text)))).to.deep.equal(plain(parseRecord(text, MEMBERS)));
      }
    }
  });

  it('keeps earlier records intact when the input buffer is overwritten', () => {
    const fresh = new RecordReader(MEMBERS);
    const records = Array.from({ length: 3_000 }, (_, n) => (n % 3 ? learnt(n + 1) : accepted(n + 1)));
    const read = records.map((record) => {
      const line = lineOf(encodeRecord(record, MEMBERS));
      const parsed = fresh.read(line);
      line.bytes.fill(0);
      return parsed;
    });
    expect(read.every(isFromBytes)).to.equal(true);
    expect(read.map(plain)).to.deep.equal(records.map((record) => ({ ok: true, record })));
  });

  it('packs the values of distant entries into one buffer, so that they retain no others', () => {
    const fresh = new RecordReader(MEMBERS);
    const kept = new Set<ArrayBufferLike>();
    for (let n = 1; n <= 20_000; n++) {
      const ahead = n % 200 === 0;
      const record = ahead ? accepted(10_000_000 + n) : learnt(n);
      const parsed = fresh.read(lineOf(encodeRecord(record, MEMBERS)));
      if (!parsed.ok || !('decree' in parsed.record)) throw new Error('not read');
      const { value } = parsed.record.decree;
      if (typeof value === 'string') throw new Error('not from bytes');
      if (ahead) kept.add(value.bytes.buffer);
    }
    expect(kept.size).to.equal(1);
  });
});
