import { mkdir, mkdtemp, readdir, rm, writeFile } from 'node:fs/promises';
import { createServer, type AddressInfo, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { readRecoverySource, startWarning } from '../../src/backup/recovery-source.js';
import { stateIn } from '../../src/backup/rehearsal.js';
import { takeBackup } from '../../src/backup/take.js';
import type { Address } from '../../src/core/types/address.js';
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

/** The chunks of a snapshot that covers the entries below `at`. */
async function snapshotIn(directory: string, format = 2, at = AT): Promise<LogResponse[]> {
  await mkdir(directory);
  const options = { storage: disk, directory, randomSuffix: () => '0badcafe', log: () => undefined };
  const snapshots = await Snapshots.open(options);
  await snapshots.makeDirectory();
  const draft = snapshots.begin(at);
  await writeFile(draft.app_file, 'state');
  const configuration = { cluster: 'c'.repeat(32), format };
  await snapshots.finish(draft, { entry: at, configuration, floor: 0, sessions: [], answers: [] });
  const opened = (await snapshots.open('any', at))!;
  const parts: LogResponse[] = [];
  for (const file of ['node', 'app'] as const) {
    for (let offset = 0, is_over = false; !is_over;) {
      const bytes = await opened.read(file, offset);
      const part = { snapshot: opened.name, file, offset, value: bytes.toString('base64') };
      parts.push({ type: MessageType.LogResponse, request: NO_REQUEST, entry: at, ...part });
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

  for (const is_compacted of [false, true]) {
    it(`adds a snapshot that the active version can load if ${is_compacted ? 'the log starts at' : 'a member offers'} an obsolete one`, async () => {
      const directory = await mkdtemp(join(tmpdir(), 'paxosd-take-'));
      const app = { version: 'v2', from: entry(3) };
      const upgrade = decreeOfConfiguration({
        no: is_compacted ? 2 : 1,
        cluster: 'c'.repeat(32),
        format: 3,
        app,
      });
      const activation = { ...entries(AT, AT + 1)[0]!, request: upgrade, value: upgrade.value };
      // The members' newest snapshots: an obsolete one, that of the cutover, and one of the new version.
      const newest = [AT, app.from, entry(AT + 1)];
      const offers = await Promise.all(newest.map((at) => snapshotIn(join(directory, String(at)), 2, at)));
      const logs = [[...(is_compacted ? offers[0]! : entries(0, AT)), activation]];
      const agents: Address[] = [];
      const servers = offers.map((offer, member) =>
        createServer((socket: Socket) => {
          socket.on('error', () => undefined);
          socket.once('data', (chunk) => {
            const { entry: least = 0 } = JSON.parse(chunk.toString()) as { entry?: number };
            const messages = logs.shift() ?? (newest[member]! >= least ? offer : []);
            socket.end(messages.map((message) => `${encodeMessage(message, agents[member])}\n`).join(''));
          });
        }),
      );
      try {
        for (const server of servers) {
          await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
          agents.push({ address: '127.0.0.1', port: String((server.address() as AddressInfo).port) });
        }
        const about = { agents, membership: firstMembers(agents), cluster: undefined, round: round(1) };
        const member = { node: agents[0]!, address: agents[0]!, member: memberId(1) };
        const copy = join(directory, 'copy');
        await takeBackup({ ...about, ...member, committed: entry(AT + 1), is_all: true }, copy);
        const backup = await readRecoverySource(copy);
        await backup.close();
        expect(backup.state.learner.active_version).to.include(app);
        expect(startWarning(backup)).to.equal(undefined);
        expect((await stateIn(backup))?.entry).to.equal(is_compacted ? AT + 1 : app.from);
      } finally {
        for (const server of servers) server.close();
        await rm(directory, { recursive: true });
      }
    });
  }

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
