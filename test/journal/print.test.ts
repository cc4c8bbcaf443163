import { expect } from 'chai';
import { agentIndex, entry, round } from '../../src/core/types/ids.js';
import type { JournalRecord } from '../../src/core/types/record.js';
import { decreeOfConfiguration } from '../../src/core/types/configuration.js';
import { NO_OP } from '../../src/core/types/decree.js';
import { identityPath } from '../../src/journal/segment.js';
import { printJournal, type Verification } from '../../src/journal/print.js';
import type { MemoryStorage } from './memory-storage.js';
import {
  accepted,
  DIRECTORY,
  diskWith,
  endOf,
  learnt,
  newDisk,
  Opened,
  refusal,
  segment,
} from './support.js';

async function print(storage: MemoryStorage): Promise<{ lines: string[]; found: Verification }> {
  const lines: string[] = [];
  const printing = printJournal(DIRECTORY, storage);
  for (;;) {
    const next = await printing.next();
    if (next.done) return { lines, found: next.value };
    lines.push(next.value);
  }
}

const RECORDS: JournalRecord[] = [
  { verdict: 'used', round: round(4), entry: entry(0) },
  { verdict: 'promised', round: round(4), owner: agentIndex(1), entry: entry(0) },
  accepted(0, 'hello', 4),
  { verdict: 'accepted', entry: entry(1), round: round(7), owner: agentIndex(0), decree: NO_OP },
  learnt(2),
  accepted(0, 'hello', 7),
  { verdict: 'committed', committed: entry(3) },
];

describe('printing a journal (spec.md, "Durability")', () => {
  it('prints every record with its offset, and a summary', async () => {
    const storage = await diskWith(RECORDS.slice(0, 4), RECORDS.slice(4));
    const { lines, found } = await print(storage);
    expect(found).to.deep.equal({
      ok: true,
      segments: 1,
      groups: 2,
      records: 7,
      entries: 3,
      promised: { round: 7, owner: { address: '127.0.0.1', port: '7001' } },
      committed: 3,
      torn: undefined,
      damage: undefined,
    });
    const text = lines.join('\n');
    expect(text).to.include('journal of 127.0.0.1:7002');
    expect(text).to.match(/ \d+ group 2: 3 records/);
    expect(text).to.match(/used +round 4 is used, for entries from 0 on {2}\{"type":1/);
    expect(text).to.match(/promised +round 4 to 127.0.0.1:7002/);
    expect(text).to.match(
      /accepted +entry 0 at round 4 from 127.0.0.1:7001: request 1 of session 65537, "hello"/,
    );
    expect(text).to.match(/accepted +entry 1 at round 7 from 127.0.0.1:7001: no-op/);
    expect(text).to.match(/learnt +entry 2 from 127.0.0.1:7003: .*"learnt 2"/);
    expect(text).to.match(/committed +every entry below 3 is chosen {2}\{"committed":3\}/);
    expect(lines.at(-1)).to.include('whole');
    const offset = Number(/^ *(\d+) +committed/m.exec(text)?.[1]);
    expect(storage.bytes(segment(1)).toString('latin1', offset + 9, offset + 18)).to.equal('committed');
  });

  it('reports a torn tail without modifying any file', async () => {
    const storage = await diskWith(RECORDS);
    const bytes = storage.bytes(segment(1));
    bytes.fill(0, endOf(bytes) - 5);
    const before = Buffer.from(bytes);
    storage.calls = [];
    const { lines, found } = await print(storage);
    expect(found.ok).to.equal(true);
    expect(found.records).to.equal(6);
    expect(found.torn).to.include({ file: segment(1) });
    expect(found.torn?.offset).to.be.a('number');
    expect(lines.join('\n')).to.include('unfinished: 0000000001.log, offset');
    expect(storage.bytes(segment(1)).equals(before)).to.equal(true);
    const operations = new Set(storage.calls.map(({ operation }) => operation));
    expect([...operations]).to.have.members(['open', 'read', 'list']);
  });

  it('prints the records before a corruption, and its file and offset', async () => {
    const storage = await diskWith(RECORDS.slice(0, 2), RECORDS.slice(2, 4), RECORDS.slice(4));
    const bytes = storage.bytes(segment(1));
    const at = bytes.indexOf('hello');
    bytes[at]! ^= 1;
    const { lines, found } = await print(storage);
    expect(found).to.include({ ok: false, groups: 1, records: 2 });
    expect(found.damage).to.include({ file: segment(1) });
    expect(found.damage?.offset).to.be.below(at);
    expect(lines.at(-1)).to.match(/^DAMAGED: .*0000000001\.log, offset \d+/);
  });

  it('escapes terminal control characters', async () => {
    const storage = await diskWith([accepted(0, '\u001b[31mred\u009b1m\u007f\u202e')]);
    const { lines } = await print(storage);
    // oxlint-disable-next-line no-control-regex
    for (const line of lines) expect(line).not.to.match(/[\u0000-\u001f\u007f-\u009f\u202e]/);
    expect(lines.join('\n')).to.include('\\u009b');
  });

  it('reports no damage while a node is appending', async () => {
    const storage = await newDisk();
    const opened = await Opened.on(storage);
    const records = Array.from({ length: 60 }, (_, n) => accepted(n));
    await opened.write(...records.slice(0, 20));
    let writing: Promise<void> | undefined;
    const printing = printJournal(DIRECTORY, storage);
    let found: Verification | undefined;
    let lines = 0;
    while (!found) {
      const next = await printing.next();
      if (next.done) found = next.value;
      else if (++lines === 10) writing = opened.write(...records.slice(20));
    }
    await writing;
    expect(found.ok).to.equal(true);
    expect(found.records).to.be.within(20, 60);
    await opened.journal.close();
    expect((await print(storage)).found.records).to.equal(60);
  });

  it('continues after segments that are compacted during printing', async () => {
    const storage = await newDisk();
    const opened = await Opened.on(storage);
    for (let n = 0; n < 40; n++) await opened.write(accepted(n, 'x'.repeat(200)));
    const printing = printJournal(DIRECTORY, storage);
    for (let line = 0; line < 4; line++) await printing.next();
    await opened.journal.compact(entry(30));
    const lines: string[] = [];
    let next = await printing.next();
    for (; !next.done; next = await printing.next()) lines.push(next.value);
    expect(next.value).to.include({ ok: true, damage: undefined });
    expect(next.value.entries).to.be.within(10, 30);
    expect(lines).to.include('entries below 30 are compacted into a snapshot');
    await opened.journal.close();
  });

  it('rereads an apparently torn tail that the node has completed since', async () => {
    const intact = await diskWith(RECORDS.slice(0, 2), RECORDS.slice(2));
    const bytes = Buffer.from(intact.bytes(segment(1)));
    const second = bytes.lastIndexOf(' group ') - 8;
    for (let cut = second; cut < endOf(bytes); cut += 5) {
      const storage = intact.clone();
      storage.bytes(segment(1)).fill(0, cut);
      const printing = printJournal(DIRECTORY, storage);
      /* After the title, the file and the first group, the segment has been read. */
      for (let line = 0; line < 3; line++) await printing.next();
      bytes.copy(storage.bytes(segment(1)));
      let next = await printing.next();
      while (!next.done) next = await printing.next();
      expect(next.value, `${cut}`).to.include({ ok: true, records: RECORDS.length, torn: undefined });
    }
  });

  it('fails if the identity is missing', async () => {
    const storage = await diskWith(RECORDS);
    storage.put(identityPath(DIRECTORY), undefined);
    expect(await refusal(print(storage))).to.include({ code: 'missing' });
  });

  it('prints the cluster name and format of a configuration entry', async () => {
    const decree = decreeOfConfiguration({ no: 1, cluster: 'c0ffee', format: 2 });
    const { lines } = await print(await diskWith([{ ...accepted(0), decree } as JournalRecord]));
    expect(lines.join('\n')).to.include(': the cluster is c0ffee, of format 2  {"type":4');
  });

  it('prints the active application version and skipped entries', async () => {
    const about = { cluster: 'c0ffee', format: 3 };
    const [from, void_from] = [entry(9), entry(5)];
    const records = [
      { ...about, no: 1, app: { version: 'one' } },
      { ...about, no: 2, app: { version: 'two', from, void_from } },
      { ...about, no: 3, skip: entry(7) },
    ].map((one, i) => ({ ...accepted(i), decree: decreeOfConfiguration(one) }) as JournalRecord);
    const text = (await print(await diskWith(records))).lines.join('\n');
    expect(text).to.include('of format 3; version one of the application is active  {');
    expect(text).to.include(
      '; version two of the application is active, starting from the state at entry 9; responses from entry 5 on are void  {',
    );
    expect(text).to.include('of format 3; entry 7 is skipped  {');
  });
});
