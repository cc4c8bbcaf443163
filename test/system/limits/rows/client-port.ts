import { expect } from 'chai';
import { errorCode, type Raw, type RawClient } from '../../../support/process-wire.js';
import { KIB, MIB, times, type Row } from '../row.js';
import type { Service } from '../service.js';

const MAX_LINE_BYTES = 1280 * KIB;
const MAX_DEPTH = 32;
const MAX_ITEMS = 4096;
const PER_CONNECTION = 128;
const MAX_SESSIONS = 4096;
const REQUEST_NUMBERS = 256;

/** The slots that peers and the service's own client occupy, at most. */
const OTHER_CONNECTIONS = 16;

/** The number of large messages that a node reads at the same time. */
const LARGE_MESSAGES = 16;

/** The distinct error codes of the responses, with `ok` for any other message. */
function outcomes(responses: readonly Raw[]): string[] {
  return [...new Set(responses.map((response) => errorCode(response) ?? 'ok'))].sort();
}

/** Sends the line in each of several sessions at once. */
async function sendLine(service: Service, line: string): Promise<string[]> {
  const sessions = await times(LARGE_MESSAGES, () => service.session());
  return outcomes(await Promise.all(sessions.map((raw) => raw.write(`${line}\n`).next())));
}

function write(value: string, no = 1): object {
  return { type: 7, request: { no, value } };
}

/** A write with an unknown field, which a node parses and ignores. */
function writeWith(field: string): string {
  return `{"type":7,"request":{"no":1,"value":"x"},"unknown":${field}}`;
}

/** A line of `bytes` that consists of escape sequences, so that no fast path applies. */
function escapedLine(bytes: number): string {
  const room = bytes - writeWith('""').length;
  return writeWith(`"${'\\n'.repeat(Math.floor(room / 2)).padEnd(room)}"`);
}

/** A line with `count` items, of which five are the fields of the write. */
function lineWithItems(count: number): string {
  const fields = Array.from({ length: count - 5 }, (_, i) => `"${i.toString(36)}.":0`);
  return writeWith(`{${fields.join(',')}}`);
}

function nestedLine(depth: number): string {
  return writeWith('['.repeat(depth - 1) + ']'.repeat(depth - 1));
}

/** Sends `total` requests without waiting, at most `each` per connection. */
async function pipeline(service: Service, total: number, each: number, fields = {}): Promise<string[]> {
  const sessions = await times(Math.ceil(total / each), () => service.session());
  const responses = sessions.map((raw, i) => {
    const length = Math.min(each, total - i * each);
    return raw
      .send(...Array.from({ length }, (_, n) => ({ ...write(`${i}.${n}`, n + 1), ...fields })))
      .take(length);
  });
  return outcomes((await Promise.all(responses)).flat());
}

async function watch(service: Service, value: string): Promise<Raw> {
  const raw = await service.cluster.connect(service.leader);
  return raw.send({ ...write(value), read: true, watch: true }).next();
}

/** Opens a session with one write, closes its connection, and returns its id. */
async function useSession(service: Service): Promise<number> {
  const raw = await service.session();
  expect(await raw.request(1, 'x').next()).to.include({ value: 'ok' });
  raw.close();
  return raw.all[0]?.request?.id ?? 0;
}

/** Makes `count` writes in a new session, and returns the response to a retry of the first, which adds no write. */
async function retryFirstOf(service: Service, count: number): Promise<Raw> {
  const raw = await service.session();
  for (let no = 1; no <= count; no++) expect(await raw.request(no, 'x').next()).to.include({ value: 'ok' });
  const client = service.cluster.client();
  const before = await client.read('writes');
  const response = await raw.request(1, 'x').next();
  expect((await client.read('writes')).value, 'the number of writes').to.equal(before.value);
  return response;
}

/** Queries an entry of 1 MiB `count` times, and reads no response. */
async function queryUnread(service: Service, count: number): Promise<RawClient> {
  const { entry } = await service.cluster.client().request('x'.repeat(MIB));
  const raw = await service.cluster.connect(service.leader, { reading: false });
  raw.send(...Array.from({ length: count }, () => ({ type: 7, request: { noset: true, entry } })));
  // The queries have arrived before this write, and are answered without the log.
  await service.expectServing();
  return raw;
}

export const CLIENT_ROWS: readonly Row[] = [
  {
    name: 'client port: connections',
    limit: 2048,
    async reach(service, count) {
      const sessions = await times(count - OTHER_CONNECTIONS, () => service.session());
      expect(outcomes(await Promise.all(sessions.map((raw) => raw.request(1, 'x').next())))).to.eql(['ok']);
    },
    async exceed(service) {
      const hello = async (): Promise<Raw> => (await service.cluster.connect(service.leader)).hello();
      expect(outcomes(await times(2 * OTHER_CONNECTIONS, hello))).to.include('too-many-connections');
    },
  },
  {
    name: 'client port: bytes of a line',
    limit: MAX_LINE_BYTES,
    async reach(service, bytes) {
      expect(await sendLine(service, escapedLine(bytes))).to.eql(['ok']);
    },
    async exceed(service) {
      expect(await sendLine(service, escapedLine(MAX_LINE_BYTES + 1))).to.eql(['line-too-long']);
    },
  },
  {
    name: 'client port: JSON items',
    limit: MAX_ITEMS,
    async reach(service, count) {
      expect(await sendLine(service, lineWithItems(count))).to.eql(['ok']);
    },
    async exceed(service) {
      expect(await sendLine(service, lineWithItems(MAX_ITEMS + 1))).to.eql(['malformed']);
      expect(await sendLine(service, writeWith(`[${'{},'.repeat(400_000)}0]`))).to.eql(['malformed']);
    },
  },
  {
    name: 'client port: JSON depth',
    limit: MAX_DEPTH,
    async reach(service, depth) {
      expect(await sendLine(service, nestedLine(depth))).to.eql(['ok']);
    },
    async exceed(service) {
      expect(await sendLine(service, nestedLine(MAX_DEPTH + 1))).to.eql(['malformed']);
      expect(await sendLine(service, nestedLine(MIB / 2))).to.eql(['malformed']);
    },
  },
  {
    name: 'client port: bytes of a value',
    limit: MIB,
    async reach(service, bytes) {
      expect(await sendLine(service, JSON.stringify(write('x'.repeat(bytes))))).to.eql(['ok']);
    },
    async exceed(service) {
      expect(await sendLine(service, JSON.stringify(write('x'.repeat(MIB + 1))))).to.eql(['value-too-large']);
    },
  },
  {
    name: 'client port: bytes of a response',
    limit: MIB,
    async reach(service, bytes) {
      expect(await sendLine(service, JSON.stringify(write(`respond ${bytes}`)))).to.eql(['ok']);
    },
    async exceed(service) {
      expect(await sendLine(service, JSON.stringify(write(`respond ${MIB + 1}`)))).to.eql([
        'answer-too-large',
      ]);
    },
  },
  {
    name: 'client port: pipelined requests',
    limit: PER_CONNECTION,
    async reach(service, count) {
      expect(await pipeline(service, count, count)).to.eql(['ok']);
    },
    // Further input stays unread until the node has responded.
    async exceed(service) {
      expect(await pipeline(service, 20_000, 20_000)).to.eql(['ok']);
    },
  },
  {
    name: 'client port: open requests',
    limit: 2048,
    async reach(service, count) {
      expect(await pipeline(service, count, PER_CONNECTION)).to.eql(['ok']);
    },
    async exceed(service) {
      expect(['ok', 'overloaded']).to.include.members(await pipeline(service, 20_480, PER_CONNECTION));
    },
  },
  {
    name: 'client port: open reads',
    limit: 4096,
    async reach(service, count) {
      expect(await pipeline(service, count, PER_CONNECTION, { read: true })).to.eql(['ok']);
    },
    async exceed(service) {
      const found = await pipeline(service, 40_960, PER_CONNECTION, { read: true });
      expect(['ok', 'overloaded']).to.include.members(found);
    },
  },
  {
    name: 'client port: watches',
    // Three quarters of the connections.
    limit: 1536,
    async reach(service, count) {
      expect(outcomes(await times(count, (i) => watch(service, String(i))))).to.eql(['ok']);
    },
    async exceed(service) {
      expect(errorCode(await watch(service, 'another'))).to.equal('overloaded');
    },
  },
  {
    name: 'client port: bytes of watched values',
    limit: 32 * MIB,
    async reach(service, bytes) {
      const length = Math.floor(bytes / 32);
      expect(outcomes(await times(32, (i) => watch(service, String(i).padEnd(length, 'x'))))).to.eql(['ok']);
    },
    async exceed(service) {
      expect(errorCode(await watch(service, 'another'))).to.equal('overloaded');
    },
  },
  {
    name: 'client port: sessions',
    limit: MAX_SESSIONS,
    async reach(service, count) {
      const oldest = await useSession(service);
      // The service's own client has a session too.
      await times(count - 2, () => useSession(service));
      const { raw } = await service.cluster.session(oldest);
      expect(await raw.request(1, 'x').next(), 'a retry').to.include({ value: 'ok' });
    },
    async exceed(service) {
      const raw = await service.session();
      await raw.request(1, 'x').next();
      await times(MAX_SESSIONS, () => useSession(service));
      expect(errorCode(await raw.request(1, 'x').next())).to.equal('session-expired');
    },
  },
  {
    name: 'client port: request numbers of a session',
    limit: REQUEST_NUMBERS,
    async reach(service, count) {
      expect(await retryFirstOf(service, count)).to.include({ value: 'ok' });
    },
    async exceed(service) {
      expect(errorCode(await retryFirstOf(service, REQUEST_NUMBERS + 1))).to.equal('session-expired');
    },
  },
  {
    name: 'client port: bytes of buffered output',
    limit: 136 * MIB,
    async reach(service, bytes) {
      // Each response has a few bytes more than its value.
      const count = Math.floor(bytes / MIB) - 1;
      const raw = await queryUnread(service, count);
      raw.read();
      expect(outcomes(await raw.take(count))).to.eql(['ok']);
    },
    async exceed(service) {
      const { leader } = service;
      await queryUnread(service, 1000);
      await leader.process.logged('slow-reader');
    },
  },
];
