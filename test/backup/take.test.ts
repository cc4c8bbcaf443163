import { mkdir, mkdtemp, readdir, rm, writeFile } from 'node:fs/promises';
import { createServer, type AddressInfo, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { readRecoverySource } from '../../src/backup/recovery-source.js';
import { takeBackup } from '../../src/backup/take.js';
import { ATTACHMENTS_FORMAT, decreeOfConfiguration } from '../../src/core/types/configuration.js';
import { NO_REQUEST, type Decree } from '../../src/core/types/decree.js';
import { entry, round, memberId } from '../../src/core/types/ids.js';
import { firstMembers } from '../../src/core/types/membership.js';
import { MessageType, type LogResponse } from '../../src/core/types/message.js';
import { textOf } from '../../src/core/types/value.js';
import { disk } from '../../src/journal/storage.js';
import { ATTACHMENT_START } from '../../src/net/log/attachment-server.js';
import { attachmentsPath, newAttachmentName } from '../../src/snapshots/attachments.js';
import { Snapshots } from '../../src/snapshots/snapshots.js';
import { encodeMessage } from '../../src/wire/codec/codec.js';
import { decree } from '../journal/support.js';
import { useSystemFaults } from '../support/system-faults.js';

const AT = entry(5);

/** The entries from `first` up to `end`, as a member streams them. */
function entries(first: number, end: number): LogResponse[] {
  return Array.from({ length: end - first }, (_, i) => {
    const at = decree(`value ${first + i}`, 65537, first + i + 1);
    return { type: MessageType.LogResponse, request: at, entry: entry(first + i), value: at.value };
  });
}

/** The chunks of a snapshot that covers the entries below `AT`. */
async function snapshotIn(directory: string, format = 2): Promise<LogResponse[]> {
  await mkdir(directory);
  const options = { storage: disk, directory, randomSuffix: () => '0badcafe', log: () => undefined };
  const snapshots = await Snapshots.open(options);
  await snapshots.makeDirectory();
  const draft = snapshots.begin(AT);
  await writeFile(draft.app_file, 'state');
  const configuration = { cluster: 'c'.repeat(32), format };
  await snapshots.finish(draft, { entry: AT, configuration, floor: 0, sessions: [], answers: [] });
  const opened = (await snapshots.open('any', AT))!;
  const parts: LogResponse[] = [];
  for (const file of ['node', 'app'] as const) {
    for (let offset = 0, is_over = false; !is_over;) {
      const bytes = await opened.read(file, offset);
      const part = { snapshot: opened.name, file, offset, value: bytes.toString('base64') };
      parts.push({ type: MessageType.LogResponse, request: NO_REQUEST, entry: AT, ...part });
      offset += bytes.length;
      is_over = bytes.length === 0;
    }
  }
  await opened.close();
  return parts;
}

describe('taking a backup', () => {
  const faults = useSystemFaults();

  it("fails if it cannot store the snapshot of the application's version", async () => {
    const directory = await mkdtemp(join(tmpdir(), 'paxosd-take-'));
    const upgrade = decreeOfConfiguration({
      no: 1,
      cluster: 'c'.repeat(32),
      format: 3,
      app: { version: 'v2', from: AT },
    });
    const last: LogResponse = {
      type: MessageType.LogResponse,
      request: upgrade,
      entry: AT,
      value: upgrade.value,
    };
    const streams = [[...entries(0, AT), last], await snapshotIn(join(directory, 'member'))];
    const agents = [{ address: '127.0.0.1', port: '7001' }];
    const server = createServer((socket: Socket) => {
      const lines = streams.shift()!.map((message) => `${encodeMessage(message, agents[0])}\n`);
      socket.on('error', () => undefined);
      socket.once('data', () => socket.end(lines.join('')));
    });
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
    try {
      const node = { address: '127.0.0.1', port: String((server.address() as AddressInfo).port) };
      const about = { agents, membership: firstMembers(agents), cluster: undefined, round: round(1) };
      const source = {
        ...about,
        node,
        address: agents[0]!,
        member: memberId(1),
        committed: entry(AT + 1),
        is_all: true,
      };
      faults().arm({
        kind: 'ENOSPC',
        is_lasting: true,
        skipped: 0,
        only: (_call, path) => path.endsWith('.app'),
      });
      expect(await takeBackup(source, join(directory, 'copy')).then(String, String)).to.include('ENOSPC');
      expect(await readdir(directory)).to.deep.equal(['member']);
    } finally {
      server.close();
      await rm(directory, { recursive: true });
    }
  });

  it('fetches each attachment, and continues from a snapshot if one is gone', async () => {
    const directory = await mkdtemp(join(tmpdir(), 'paxosd-take-'));
    const parts = await snapshotIn(join(directory, 'member'), ATTACHMENTS_FORMAT);
    const [gone, kept] = ['gone', 'kept'].map((text) => newAttachmentName(Buffer.from(text))) as [
      string,
      string,
    ];
    const at = (index: number, one: Decree): LogResponse => ({
      type: MessageType.LogResponse,
      request: one,
      entry: entry(index),
      value: one.value,
    });
    const naming = (index: number, part: string): LogResponse =>
      at(index, decree(JSON.stringify({ hold: 1, no: 1, part }), 65537, index));
    const raise = decreeOfConfiguration({ no: 1, cluster: 'c'.repeat(32), format: ATTACHMENTS_FORMAT });
    const log = [at(0, raise), naming(1, gone)];
    const streams = [log, [...parts, naming(5, kept), ...entries(6, 7)], log, log.slice(1), log.slice(1)];
    const agents = [{ address: '127.0.0.1', port: '7001' }];
    const server = createServer((socket: Socket) => {
      socket.on('error', () => undefined);
      socket.once('data', (chunk) => {
        const { objects } = JSON.parse(chunk.toString()) as { objects?: string };
        // The first attachment has the wrong contents.
        if (objects !== undefined) socket.end(`${String.fromCharCode(ATTACHMENT_START)}kept`);
        else {
          socket.end(
            streams
              .shift()!
              .map((message) => `${encodeMessage(message, agents[0])}\n`)
              .join(''),
          );
        }
      });
    });
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
    try {
      const node = { address: '127.0.0.1', port: String((server.address() as AddressInfo).port) };
      const about = { agents, membership: firstMembers(agents), cluster: undefined, round: round(1) };
      const source = {
        ...about,
        node,
        address: agents[0]!,
        member: memberId(1),
        committed: entry(7),
        is_all: true,
      };
      expect(await takeBackup(source, join(directory, 'copy'))).to.equal(7);
      expect(await readdir(attachmentsPath(join(directory, 'copy')))).to.deep.equal([kept]);
      const reason = await takeBackup(source, join(directory, 'other')).catch(String);
      expect(reason).to.include(`no member has an intact attachment ${gone} for entry 1`);
      expect(await readdir(directory)).to.deep.equal(['copy', 'member']);
    } finally {
      server.close();
      await rm(directory, { recursive: true });
    }
  });

  it('resumes after a broken connection, also if the member has compacted the next entry', async () => {
    const directory = await mkdtemp(join(tmpdir(), 'paxosd-take-'));
    const parts = await snapshotIn(join(directory, 'member'));
    const streams = [entries(0, 3), parts.slice(0, 3), [...parts.slice(3), ...entries(5, 6)], entries(6, 9)];
    const requested: number[] = [];
    const server = createServer((socket: Socket) => {
      socket.once('data', (chunk) => {
        requested.push((JSON.parse(chunk.toString()) as { entry?: number }).entry ?? 0);
        const from = { address: '127.0.0.1', port: '7001' };
        const lines = streams.shift()?.map((message) => `${encodeMessage(message, from)}\n`) ?? [];
        socket.end(lines.join(''));
      });
    });
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
    try {
      const agents = [{ address: '127.0.0.1', port: '7001' }];
      const node = { address: '127.0.0.1', port: String((server.address() as AddressInfo).port) };
      const about = { agents, membership: firstMembers(agents), cluster: undefined, round: round(1) };
      const source = {
        ...about,
        node,
        address: agents[0]!,
        member: memberId(1),
        committed: entry(9),
        is_all: true,
      };
      const copy = join(directory, 'copy');
      expect(await takeBackup(source, copy)).to.equal(9);
      expect(requested).to.deep.equal([0, 3, 3, 6]);
      const backup = await readRecoverySource(copy);
      const held = await backup.read(AT);
      expect(held.map(({ decree: { value } }) => textOf(value))).to.deep.equal(
        [5, 6, 7, 8].map((n) => `value ${n}`),
      );
      await backup.close();
      const reason = await takeBackup(source, join(directory, 'other')).catch(String);
      expect(reason).to.equal('Error: cannot fetch the complete log: the peer ended the stream');
    } finally {
      server.close();
      await rm(directory, { recursive: true });
    }
  });
});
