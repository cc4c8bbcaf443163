import { expect } from 'chai';
import { execFileSync } from 'node:child_process';
import {
  cp,
  mkdir,
  open,
  readdir,
  readFile,
  rename,
  rm,
  stat,
  symlink,
  truncate,
  writeFile,
} from 'node:fs/promises';
import { basename, join } from 'node:path';
import type { JournalRecord } from '../../../src/core/types/record.js';
import { JournalError } from '../../../src/index.js';
import { CHECKSUM_BYTES, GROUP_HEADER_BYTES, SECTOR_BYTES } from '../../../src/journal/format.js';
import type { Cluster, TestNode } from '../../support/cluster.js';
import { useClusters, useSharedCluster } from '../../support/cluster-hooks.js';
import { endOf, lastSegment, overwrite, segments } from '../../support/journal-files.js';
import { deep, FAULTS_TIMEOUT_MS, itSlow } from '../../support/depth.js';
import { itUnless } from '../../support/skipping.js';
import { agentsOf, fill, onCopy, recoverOn } from './support/real-journal.js';
import { moveToSmallDisk, whyNoMounts } from './support/small-disk.js';
import { spread } from './support/strace.js';

/** Small, because the journal is copied for every corrupted byte. */
const SEGMENT_BYTES = 16 * 1024;
const REQUESTS = 25;

/** The number of offsets in the last record that are tested. */
const MAX_BYTES = deep(24, Infinity);

/** The number of offsets before the last group that are tested. */
const DAMAGES = deep(60, 5_000);

const GARBAGE_BYTES = deep(64, 1024) * 1024 * 1024;
const GARBAGE_CHUNK_BYTES = 1024 * 1024;
const MANY_RECORDS = deep(100_000, 10_000_000);
/** The memory limit: a fixed amount, plus the index of each entry. */
const MAX_RESIDENT_MIB = 350;
const BYTES_PER_ENTRY = 64;
/** Longer than any recovery in these tests. */
const RECOVERY_TIMEOUT_MS = deep(60_000, 20 * 60_000);

const NO_MOUNTS = whyNoMounts();

describe('faults: journals', function () {
  this.timeout(FAULTS_TIMEOUT_MS);

  describe('of a killed follower in a running cluster', () => {
    const cluster = useSharedCluster(() => ({ nodes: 3, segment_bytes: SEGMENT_BYTES }));
    let node: TestNode;
    let saved: string;
    /** An earlier copy of the data directory, with fewer entries. */
    let older: string;
    let file: string;
    let records: JournalRecord[];
    /** The offsets of the last record. */
    let last: { start: number; end: number };
    let requests = 0;
    /** Whether the node has rejoined the cluster in the current test. */
    let is_back = false;

    const client = (): ReturnType<Cluster['client']> => cluster().client();

    before(async function () {
      this.timeout(FAULTS_TIMEOUT_MS);
      const { follower } = await cluster().roles();
      node = follower;
      for (let i = 0; i < REQUESTS; i++) await client().request(`before ${i}`);
      await cluster().settled();
      await node.kill();
      older = `${node.directory}.older`;
      await cp(node.directory, older, { recursive: true });
      await node.start();
      for (let i = 0; i < REQUESTS; i++) await client().request(`later ${i}`);
      await cluster().settled();
      await node.kill();
      saved = `${node.directory}.saved`;
      await save();
    });

    /** Saves the node's latest state, which is the one that its peers remember. */
    async function save(): Promise<void> {
      await rm(saved, { recursive: true, force: true });
      await cp(node.directory, saved, { recursive: true });
      file = await lastSegment(node);
      const end = await endOf(file);
      const start = (await readFile(file)).lastIndexOf('\n', end - 2) + 1;
      last = { start, end };
      records = await onCopy(node.directory, (copy) => recoverOn(copy, agentsOf(cluster())));
      expect(records.length).to.be.above(2 * REQUESTS);
      is_back = false;
    }

    /** Checks that the other two nodes are available, and restores the saved directory. */
    afterEach(async function () {
      this.timeout(FAULTS_TIMEOUT_MS);
      if (node.running) await node.kill();
      if (is_back) await save();
      const value = `request ${requests++}`;
      expect((await client().request(value)).value).to.equal(value);
      await rm(node.directory, { recursive: true, force: true });
      await cp(saved, node.directory, { recursive: true });
    });

    /** Recovers a copy of the journal after applying `damage` to its last segment. */
    function recovered(damage: (path: string) => Promise<void>): Promise<JournalRecord[] | JournalError> {
      return onCopy(node.directory, async (copy) => {
        await damage(join(copy, 'journal', basename(file)));
        return recoverOn(copy, agentsOf(cluster())).catch((error: unknown) => {
          if (error instanceof JournalError) return error;
          throw error;
        });
      });
    }

    function startOfLastGroup(bytes: Buffer): number {
      return bytes.lastIndexOf(' group ', last.start) - CHECKSUM_BYTES + 1;
    }

    /** Offsets in the last record: a sample, or all of them in the deep run. */
    function bytesOfLast(): number[] {
      return spread(last.end - last.start, MAX_BYTES).map((n) => last.start + n - 1);
    }

    /** Expects that the node starts, catches up and has the same log as its peers. */
    async function expectBack(): Promise<void> {
      await node.start();
      await expectCaughtUp();
    }

    async function expectCaughtUp(): Promise<void> {
      const count = await cluster().settled(cluster().nodes, 2 * REQUESTS);
      const [first, ...others] = await Promise.all(cluster().nodes.map((one) => cluster().log(one, count)));
      for (const log of others) expect(log).to.eql(first);
      is_back = true;
    }

    /** Whether the node is excluded because its peers remember votes that it has lost. */
    async function isLeftOut(): Promise<boolean> {
      const { ready } = await node.until(
        'readiness or a detected rollback',
        (status) => status.ready || status.reason?.includes('disk was rolled back') === true,
      );
      if (!ready) expect(node.process.log('own-disk-refused')).to.not.be.empty;
      return !ready;
    }

    async function expectRefused(...words: readonly string[]): Promise<void> {
      const { code, text } = await node.refusal();
      expect(code, text).to.equal(1);
      for (const word of words) expect(text).to.contain(word);
    }

    itSlow('row 35: recovery drops only the last record when that is truncated at any byte', async () => {
      for (const end of bytesOfLast()) {
        const found = await recovered((path) => truncate(path, end));
        expect(found, `cut at ${end}`).to.eql(records.slice(0, -1));
      }
      // Peers may remember the last group, which was flushed, so tear a new group after it.
      const bytes = await readFile(file);
      const group = startOfLastGroup(bytes);
      await overwrite(file, last.end, bytes.subarray(group, group + GROUP_HEADER_BYTES / 2));
      await expectBack();
      expect(node.process.log('journal-torn')).to.have.length(1);
    });

    itSlow('row 36: a bit flip in the last record is rejected with the file and offset', async () => {
      const bytes = await readFile(file);
      for (const at of bytesOfLast()) {
        const flipped = Uint8Array.of(bytes[at]! ^ (1 << (at % 8)));
        const found = await recovered((path) => overwrite(path, at, flipped));
        expect(found, `flipped at ${at}`).to.be.instanceOf(JournalError);
        expect((found as JournalError).message)
          .to.contain(basename(file))
          .and.match(/offset \d+/);
      }
      await overwrite(file, last.start + 3, Uint8Array.of(bytes[last.start + 3]! ^ 1));
      await expectRefused(file, 'offset');
    });

    itSlow(
      'row 36: a zeroed last sector is rejected, or treated as a torn write and checked against the peers',
      async () => {
        const sector = Math.floor((last.end - 1) / SECTOR_BYTES) * SECTOR_BYTES;
        const found = await recovered((path) => overwrite(path, sector, new Uint8Array(SECTOR_BYTES)));
        if (!(found instanceof JournalError)) {
          expect(found.length).to.be.below(records.length);
          expect(found).to.eql(records.slice(0, found.length));
        } else {
          expect(found.message)
            .to.contain(basename(file))
            .and.match(/offset \d+/);
        }
        await overwrite(file, sector, new Uint8Array(SECTOR_BYTES));
        if (found instanceof JournalError) return expectRefused(file, 'offset');
        await node.start();
        if (!(await isLeftOut())) await expectCaughtUp();
      },
    );

    it(`row 37: corruption at any of ${DAMAGES} bytes before the last group is rejected with the file and offset`, async () => {
      const bytes = await readFile(file);
      const group = startOfLastGroup(bytes);
      for (const at of spread(group, DAMAGES)) {
        const found = await recovered((path) =>
          overwrite(path, at - 1, Uint8Array.of(bytes[at - 1]! ^ 0x15)),
        );
        expect(found, `damage at ${at - 1}`).to.be.instanceOf(JournalError);
        expect((found as JournalError).message).to.contain(basename(file));
      }
      await overwrite(file, Math.floor(group / 2), 'damage');
      await expectRefused(file, 'offset');
    });

    itSlow("row 38: a node refuses to start on a copy of a running node's data directory", async () => {
      const [other] = cluster().running;
      await rm(node.directory, { recursive: true });
      await cp(other!.directory, node.directory, { recursive: true });
      await expectRefused(other!.name);
    });

    itSlow("row 38: a node refuses to start with another node's journal", async () => {
      const [other] = cluster().running;
      await rm(join(node.directory, 'journal'), { recursive: true });
      await cp(join(other!.directory, 'journal'), join(node.directory, 'journal'), { recursive: true });
      await expectRefused(node.directory, other!.name);
    });

    it('row 38: a node restored from an old copy of its directory detects the rollback and does not participate', async () => {
      await rm(node.directory, { recursive: true });
      await cp(older, node.directory, { recursive: true });
      await node.start();
      expect(await isLeftOut()).to.equal(true);
    });

    itSlow('row 38: a node refuses to start when its segments are truncated to zero length', async () => {
      for (const path of await segments(node)) await truncate(path, 0);
      await expectRefused(join(node.directory, 'journal'));
    });

    it('row 39: a node refuses to start on a missing or empty data directory, and does not initialize it', async () => {
      await rm(node.directory, { recursive: true });
      await expectRefused(node.directory, 'paxosd init');
      await mkdir(node.directory);
      await expectRefused(node.directory, 'paxosd init');
      expect(await readdir(node.directory)).to.not.contain('identity.json');
    });

    itSlow(
      'row 40: trailing zeros of any length are accepted, but a segment of only zeros is rejected',
      async () => {
        await writeFile(file, new Uint8Array(SEGMENT_BYTES));
        await expectRefused(file);
        await rm(node.directory, { recursive: true });
        await cp(saved, node.directory, { recursive: true });
        const { size } = await stat(file);
        await truncate(file, size + GARBAGE_BYTES);
        await expectBack();
      },
    );

    itSlow(
      'row 40: a large amount of trailing garbage is rejected with the offset, in bounded memory',
      async () => {
        const chunk = Buffer.alloc(GARBAGE_CHUNK_BYTES, 'garbage ');
        const handle = await open(file, 'r+');
        for (let at = 0; at < GARBAGE_BYTES; at += chunk.length) {
          await handle.write(chunk, 0, chunk.length, last.end + at);
        }
        await handle.close();
        const program = node.launchUnder(['env', `NODE_OPTIONS=--max-old-space-size=64`]);
        expect((await program.over('its refusal', RECOVERY_TIMEOUT_MS)).code, program.stderr).to.equal(1);
        expect(program.stderr)
          .to.contain(file)
          .and.match(/offset \d+/);
      },
    );

    itSlow(
      'row 41: a directory, FIFO or symbolic link in place of the journal or its files is rejected',
      async () => {
        const journal = join(node.directory, 'journal');
        const fifo = (path: string): unknown => execFileSync('mkfifo', [path]);
        const linkToItself = (path: string): unknown => symlink(path, path);
        const linkToSaved = (path: string): unknown => symlink(path.replace(node.directory, saved), path);
        const identity = join(node.directory, 'identity.json');
        // A valid link in place of the journal directory is allowed, because an operator may have moved it.
        const cases: [string, string, (path: string) => unknown][] = [
          ['a FIFO', journal, fifo],
          ['a link to itself', journal, linkToItself],
          ['a link to its saved copy', file, linkToSaved],
          ['a link to its saved copy', identity, linkToSaved],
          ['a directory', identity, (path) => mkdir(path)],
        ];
        for (const [description, path, make] of cases) {
          await rename(path, `${path}.aside`);
          await make(path);
          const { code, text } = await node.refusal();
          expect(code, `${description} at ${path}: ${text}`).to.equal(1);
          expect(text, description).to.contain(path);
          await rm(path, { recursive: true });
          await rename(`${path}.aside`, path);
        }
        await expectBack();
      },
    );
  });

  describe('on other disks', () => {
    const cluster = useClusters();
    const mounted = itUnless(NO_MOUNTS);

    mounted(
      'row 41: a node refuses to start on a read-only file system, and starts once it is writable',
      async () => {
        const all = await cluster({ nodes: 3, segment_bytes: SEGMENT_BYTES });
        const { follower } = await all.roles();
        await all.client().request('before');
        await all.settled();
        await follower.kill();
        const disk = await moveToSmallDisk(all, follower, 1024);
        await disk.remount('ro');
        const program = follower.launchUnder(disk.prefix);
        expect((await program.over('its refusal')).code, program.stderr).to.equal(1);
        expect(program.stderr).to.contain('EROFS').and.contain(follower.directory);
        expect((await all.client().request('without it')).value).to.equal('without it');
        await disk.remount('rw');
        await follower.launchUnder(disk.prefix).logged('started');
        await all.settled(all.nodes, 2);
      },
    );

    itSlow(`row 40: ${MANY_RECORDS} entries are recovered in bounded memory`, async () => {
      const all = await cluster({ nodes: 1, starting: [] });
      const [node] = all.nodes as [TestNode];
      await fill(all, node, MANY_RECORDS);
      // No node has written this log, so nothing records that the cluster has had no application.
      node.launch('--echo');
      await node.process.until('its start', () => node.process.log('started')[0], RECOVERY_TIMEOUT_MS);
      const peak = await readFile(`/proc/${node.process.pid}/status`, 'latin1');
      const peak_mib = Number(/VmHWM:\s+(\d+) kB/.exec(peak)?.[1]) / 1024;
      expect(peak_mib).to.be.below(MAX_RESIDENT_MIB + (MANY_RECORDS * BYTES_PER_ENTRY) / 1024 / 1024);
      expect((await all.client().query(MANY_RECORDS - 1)).value).to.equal(`value ${MANY_RECORDS - 1}`);
      expect((await all.client().request('after recovery')).value).to.equal('after recovery');
    });
  });
});
