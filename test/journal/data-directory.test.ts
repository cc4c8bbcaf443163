import { execFile, spawn } from 'node:child_process';
import { mkdir, readdir, readFile, rename, rm, symlink, truncate, writeFile } from 'node:fs/promises';
import { once } from 'node:events';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect } from 'chai';
import type { Address } from '../../src/core/types/address.js';
import { NEWEST_FORMAT } from '../../src/core/types/configuration.js';
import { entry } from '../../src/core/types/ids.js';
import { firstMembers } from '../../src/core/types/membership.js';
import type { JournalRecord } from '../../src/core/types/record.js';
import {
  encodeIdentity,
  initialise,
  saveListenAddress,
  membersOf,
  readIdentity,
} from '../../src/journal/identity.js';
import { openJournal, type Journal } from '../../src/journal/journal.js';
import { lockDirectory } from '../../src/journal/lock.js';
import { identityPath, journalPath, lockPath, segmentPath } from '../../src/journal/segment.js';
import { disk, withRetry } from '../../src/journal/storage.js';
import { useTempDirectory } from '../support/temp-directory.js';
import { systemError } from './memory-storage.js';
import { accepted, AGENTS, IDENTITY, refusal, SELF } from './support.js';
import { urlOf } from '../support/project.js';

const SMALL = 4096;

const base = useTempDirectory();

const member = async (): Promise<string> => {
  const directory = join(base(), 'data');
  await initialise(directory, { self: SELF, agents: AGENTS, segment_bytes: SMALL });
  return directory;
};

const noop = (): void => undefined;

function open(directory: string, agents = AGENTS, recovered: JournalRecord[] = []): Promise<Journal> {
  const onRecord = (record: JournalRecord): void => void recovered.push(record);
  const events = { onRecord, onDurable: noop, onFailure: noop, log: noop };
  return openJournal({ directory, agents, segment_bytes: SMALL, ...events });
}

describe('a member\'s data directory (spec.md, "Durability")', () => {
  it('is created with its parent directories, and can be opened, written and reopened', async () => {
    const directory = join(base(), 'a', 'b', 'data');
    const agents = [...AGENTS].reverse();
    await initialise(directory, { self: SELF, agents });
    const identity = await readIdentity(directory);
    expect(identity).to.deep.include({ self: SELF, agents: AGENTS });
    expect(identity.journal).to.match(/^[0-9a-f]{32}$/);
    expect(membersOf(identity).self).to.equal(1);
    const journal = await open(directory, agents);
    journal.append(accepted(0));
    await journal.close();
    const recovered: JournalRecord[] = [];
    const again = await open(directory, agents, recovered);
    expect(recovered).to.deep.equal([accepted(0)]);
    expect((await again.read(entry(0))).entry).to.equal(0);
    await again.close();
  });

  it('keeps the old content of a small file when writing its replacement fails partway', async () => {
    const file = join(base(), 'small');
    await writeFile(file, 'old');
    const program = `
      import { disk } from '${urlOf('dist/src/journal/storage.js').href}';
      process.on('SIGXFSZ', () => {});
      await disk.replace(${JSON.stringify(file)}, 'new'.repeat(1000)).then(() => console.log('taken'), ({ message }) => console.log(message));
    `;
    const words = [
      '-c',
      'ulimit -f 1 && exec "$0" --input-type=module --eval "$1"',
      process.execPath,
      program,
    ];
    const { stdout } = await promisify(execFile)('sh', words);
    expect(stdout).to.include(`${file} can't be written: EFBIG`).and.to.include('Free disk space');
    expect(await readFile(file, 'utf8')).to.equal('old');
    expect(await readdir(base())).to.deep.equal(['small']);
  });

  it('reopens with the longest member names and the longest cluster history', async () => {
    const directory = join(base(), 'data');
    const names = Array.from({ length: 31 }, (_, i) => `${String(i).padStart(2, '0')}${'n'.repeat(251)}`);
    const agents = names.map((address) => ({ address, port: '65535' }));
    const [self] = agents as [Address];
    const members = firstMembers(agents).members.map((member) => ({ ...member, journal: '0'.repeat(32) }));
    const membership = { ...firstMembers(agents), members };
    const before = Array.from({ length: 70 }, () => ({ cluster: '0'.repeat(32), entry: 1e15 }));
    const cluster = '1'.repeat(32);
    const joined = { id: 1, membership };
    await initialise(directory, { self, agents, joined, cluster, before, segment_bytes: SMALL });
    expect((await readFile(identityPath(directory))).length).to.be.below(32 * 1024);
    const journal = await open(directory, agents);
    journal.append(accepted(0));
    await journal.close();
    const recovered: JournalRecord[] = [];
    await (await open(directory, agents, recovered)).close();
    expect(recovered).to.deep.equal([accepted(0)]);
  });

  it('gets a unique journal id', async () => {
    const first = await readIdentity(await member());
    await initialise(join(base(), 'other'), { self: SELF, agents: AGENTS, segment_bytes: SMALL });
    expect((await readIdentity(join(base(), 'other'))).journal).not.to.equal(first.journal);
  });

  it('is not created in a non-empty directory or in place of a file', async () => {
    const directory = await member();
    const before = await readFile(identityPath(directory), 'utf8');
    const again = await refusal(initialise(directory, { self: SELF, agents: AGENTS }));
    expect(again.code).to.equal('not-empty');
    expect(again.message).to.include('identity.json, journal').and.to.include('paxosd start');
    expect(await readFile(identityPath(directory), 'utf8')).to.equal(before);
    const full = join(base(), 'full');
    await mkdir(full);
    for (let n = 0; n < 8; n++) await writeFile(join(full, `file${n}`), '');
    const other = await refusal(initialise(full, { self: SELF, agents: AGENTS }));
    expect(other.message)
      .to.include('file0, file1, file2, file3, file4, …')
      .and.to.include('empty or new directory');
    const file = await refusal(initialise(join(full, 'file0'), { self: SELF, agents: AGENTS }));
    expect(file.code).to.equal('not-a-file');
  });

  it('is created in a directory that holds only lost+found, .zfs and a lock file', async () => {
    const directory = join(base(), 'disk');
    for (const name of ['lost+found', '.zfs']) await mkdir(join(directory, name), { recursive: true });
    await (await lockDirectory(directory)).release();
    await initialise(directory, { self: SELF, agents: AGENTS, segment_bytes: SMALL });
    await (await open(directory)).close();
  });

  it('is created by exactly one of several concurrent calls', async () => {
    const directory = join(base(), 'data');
    const tries = Array.from({ length: 5 }, () =>
      initialise(directory, { self: SELF, agents: AGENTS, segment_bytes: SMALL }),
    );
    const outcomes = await Promise.allSettled(tries);
    expect(outcomes.filter(({ status }) => status === 'fulfilled')).to.have.lengthOf(1);
    expect(await readdir(directory)).to.have.members(['identity.json', 'journal']);
    await (await open(directory)).close();
  });

  it('is created over an interrupted initialisation, but never over a journal with records', async () => {
    const directory = await member();
    await rename(identityPath(directory), `${identityPath(directory)}.123`);
    await writeFile(`${segmentPath(directory, 1)}.new`, '');
    await member();
    const journal = await open(directory);
    journal.append(accepted(0));
    await journal.close();
    await rm(identityPath(directory));
    expect((await refusal(member())).code).to.equal('not-empty');
  });

  it('is not created for an invalid member list', async () => {
    const rejects = async (self: Address, agents: readonly Address[], text: string): Promise<void> => {
      const error = await initialise(join(base(), 'x'), { self, agents }).catch(
        (why: unknown) => why as Error,
      );
      expect(error?.message).to.include(text);
    };
    await rejects({ address: '9.9.9.9', port: '1' }, AGENTS, 'not among the agents');
    await rejects(SELF, [...AGENTS, AGENTS[0]!], 'listed twice');
    const many = Array.from({ length: 32 }, (_, n) => ({ address: '127.0.0.1', port: String(7000 + n) }));
    await rejects(SELF, many, 'at most 31');
  });

  it('is not opened if the identity or the journal is missing', async () => {
    for (const directory of [base(), join(base(), 'nowhere')]) {
      const error = await refusal(open(directory));
      expect(error).to.include({ code: 'missing', file: identityPath(directory) });
      expect(error.message).to.include('paxosd init').and.to.include('must not vote');
    }
    const directory = await member();
    await rm(journalPath(directory), { recursive: true });
    expect((await refusal(open(directory))).message).to.match(/journal is missing/);
    await mkdir(journalPath(directory));
    expect((await refusal(open(directory))).message).to.match(/contains no segment/);
  });

  it('is not opened if any byte of the identity is changed or the file is truncated', async () => {
    const directory = await member();
    const path = identityPath(directory);
    const text = await readFile(path);
    for (let at = 0; at < text.length - 1; at++) {
      const changed = Buffer.from(text);
      changed[at]! ^= 1;
      await writeFile(path, changed);
      const error = await readIdentity(directory).catch((why: unknown) => why as Error);
      /* Replacing one white space character with another does not change the content. */
      if (error instanceof Error) {
        expect(error.message).to.match(/is damaged|was written by an incompatible release/);
      } else expect(String.fromCharCode(text[at]!)).to.match(/\s/);
    }
    for (const cut of [
      Buffer.alloc(0),
      Buffer.alloc(200),
      text.subarray(0, 100),
      Buffer.from('[]'),
      Buffer.from('7'),
    ]) {
      await writeFile(path, cut);
      expect(await refusal(readIdentity(directory))).to.include({ code: 'corrupt', file: path });
    }
    await writeFile(path, Buffer.alloc(1024 * 1024));
    expect((await refusal(readIdentity(directory))).message).to.include('exceeds its size limit');
  });

  it('is not opened if the identity has other constants, an unknown format or invalid fields', async () => {
    const directory = await member();
    const { crc32 } = await import('node:zlib');
    const rewrite = async (change: (body: Record<string, unknown>) => void): Promise<string> => {
      const { checksum, ...body } = JSON.parse(encodeIdentity(IDENTITY)) as Record<string, unknown>;
      expect(checksum).to.equal(crc32(JSON.stringify(body)).toString(16).padStart(8, '0'));
      change(body);
      const sum = crc32(JSON.stringify(body)).toString(16).padStart(8, '0');
      await writeFile(identityPath(directory), JSON.stringify({ ...body, checksum: sum }));
      return (await refusal(readIdentity(directory))).message;
    };
    const constants = (JSON.parse(encodeIdentity(IDENTITY)) as { constants: Record<string, number> })
      .constants;
    expect(Object.keys(constants)).to.have.members([
      'ACCEPT_WINDOW_ENTRIES',
      'MAX_VALUE_COST',
      'MAX_SESSIONS',
      'MAX_NUMBERS_PER_SESSION',
    ]);
    for (const name of Object.keys(constants)) {
      const message = await rewrite((body) => (body['constants'] = { ...constants, [name]: 7 }));
      expect(message).to.include(`its ${name} is 7`).and.to.include('incompatible release');
    }
    expect(await rewrite((body) => delete body['constants'])).to.include('is undefined');
    const unknown = NEWEST_FORMAT + 1;
    expect(await rewrite((body) => (body['version'] = unknown))).to.include(`has format ${unknown}`);
    expect(await rewrite((body) => (body['agents'] = ['x']))).to.include('addresses are invalid');
    expect(await rewrite((body) => (body['self'] = '1.2.3.4:5'))).to.include('addresses are invalid');
    expect(await rewrite((body) => delete body['journal'])).to.include('has no journal id');
  });

  it('validates and stores the name of a rebuilt cluster', async () => {
    const cluster = '8c1f0a5e6d7b4c3f9e2d1a0b5c4d3e2f';
    const directory = join(base(), 'data');
    const wrong = initialise(directory, { self: SELF, agents: AGENTS, cluster: 'ours' });
    expect(await wrong.catch(String)).to.match(
      /^RangeError: "ours" is not a valid name for a rebuilt cluster/,
    );
    const before = [{ cluster: cluster.replace('8', '9'), entry: 7 }];
    await initialise(directory, { self: SELF, agents: AGENTS, cluster, before, segment_bytes: SMALL });
    await saveListenAddress(disk, directory, { ...SELF, port: '7999' });
    expect(await readIdentity(directory)).to.deep.include({ cluster, before, format: 2 });
    expect(await readIdentity(directory)).to.have.nested.property('listen.port', '7999');
  });

  it('is not opened with a different member list', async () => {
    const directory = await member();
    for (const agents of [
      AGENTS.slice(0, 2),
      [...AGENTS.slice(0, 2), { address: '127.0.0.1', port: '7004' }],
    ]) {
      const error = await refusal(open(directory, agents));
      expect(error).to.include({ code: 'foreign', file: identityPath(directory) });
      expect(error.message).to.include('127.0.0.1:7001, 127.0.0.1:7002, 127.0.0.1:7003');
    }
  });

  it('is not opened if one of its files is a symbolic link, a FIFO or a directory', async () => {
    const makers: [string, (path: string) => Promise<unknown>][] = [
      ['a symbolic link', (path) => symlink('/dev/null', path)],
      ['a FIFO', (path) => promisify(execFile)('mkfifo', [path])],
      ['a directory', (path) => mkdir(path)],
    ];
    for (const [kind, make] of makers) {
      const directory = join(base(), kind.replaceAll(' ', '-'));
      await initialise(directory, { self: SELF, agents: AGENTS, segment_bytes: SMALL });
      const replace = async (path: string, use: () => Promise<unknown>): Promise<void> => {
        const text = await readFile(path).catch(() => undefined);
        await rm(path, { force: true });
        await make(path);
        const error = await refusal(use());
        expect(error).to.include({ code: 'not-a-file', file: path });
        expect(error.message).to.include(kind);
        await rm(path, { recursive: true });
        if (text) await writeFile(path, text);
      };
      await replace(identityPath(directory), () => open(directory));
      await replace(segmentPath(directory, 1), () => open(directory));
      await replace(lockPath(directory), () => lockDirectory(directory));
      await (await open(directory)).close();
    }
  });

  it('retries opening a file a limited number of times, and only when descriptors are exhausted', async () => {
    const trying = async (code: string, refusals: number): Promise<string> => {
      let tries = 0;
      const act = (): Promise<string> =>
        tries++ < refusals ? Promise.reject(systemError(code, 'file')) : Promise.resolve('open');
      const delays: number[] = [];
      const end = await withRetry(act, (ms) => Promise.resolve(delays.push(ms))).catch(String);
      return `${end} after ${delays.length}`;
    };
    expect(await trying('EMFILE', 3)).to.equal('open after 3');
    expect(await trying('ENFILE', 100)).to.equal('Error: ENFILE: file after 19');
    expect(await trying('EIO', 1)).to.equal('Error: EIO: file after 0');
  });

  it('is not opened if its only segment is empty', async () => {
    const directory = await member();
    await truncate(segmentPath(directory, 1), 0);
    expect(await refusal(open(directory))).to.include({ code: 'corrupt', file: segmentPath(directory, 1) });
  });
});

describe('the lock of a data directory (spec.md, "Durability")', () => {
  it("rejects a second owner with the first owner's pid, until it is released", async () => {
    const directory = await member();
    const lock = await lockDirectory(directory);
    const error = await refusal(lockDirectory(directory));
    expect(error).to.include({ code: 'in-use', file: lockPath(directory) });
    expect(error.message).to.include(`in use by process ${process.pid}`);
    await lock.release();
    await (await lockDirectory(directory)).release();
  });

  it('is released when the owning process is killed', async () => {
    const directory = await member();
    const module = urlOf('dist/src/journal/lock.js').href;
    const script = `
      const { lockDirectory } = await import(${JSON.stringify(module)});
      await lockDirectory(${JSON.stringify(directory)});
      console.log('locked');
      process.stdin.resume();
    `;
    const child = spawn(process.execPath, ['--input-type=module', '--eval', script], {
      stdio: ['pipe', 'pipe', 'inherit'],
    });
    const exited = once(child, 'exit');
    try {
      await once(child.stdout, 'data');
      const error = await refusal(lockDirectory(directory));
      expect(error.message).to.include(`in use by process ${String(child.pid)}`);
    } finally {
      child.kill('SIGKILL');
    }
    await exited;
    await (await lockDirectory(directory)).release();
  });

  it('reports an unknown owner if the lock file has no pid', async () => {
    const directory = await member();
    const lock = await lockDirectory(directory);
    await truncate(lockPath(directory), 0);
    expect((await refusal(lockDirectory(directory))).message).to.include('in use by another process');
    await lock.release();
  });

  it('does not name an earlier owner whose pid is still in the lock file', async () => {
    const directory = await member();
    const lock = await lockDirectory(directory);
    const beyond_any_pid = 2 ** 22 + 1;
    await writeFile(lockPath(directory), `${beyond_any_pid}\n`);
    expect((await refusal(lockDirectory(directory))).message).to.include('in use by another process');
    await lock.release();
  });

  it('suggests `paxosd init` if the directory does not exist', async () => {
    const error = await refusal(lockDirectory(join(base(), 'nowhere')));
    expect(error.message).to.include("doesn't exist").and.to.include('paxosd init');
  });
});
