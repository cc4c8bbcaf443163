import { expect } from 'chai';
import { createHash } from 'node:crypto';
import * as fs from 'node:fs';
import { basename, dirname, join } from 'node:path';
import type { BackupStatus } from '../../../src/server/backup/status.js';
import { attachmentsPath, isAttachmentName } from '../../../src/snapshots/attachments.js';
import { backupOf, separator } from '../../backup/continuous/support.js';
import { itSlow } from '../../support/depth.js';
import { TEST_TIMEOUT_MS, useClusters, useSharedCluster } from '../../support/cluster-hooks.js';
import { STABLE_PRIMARY_FLAGS, type Cluster, type TestNode } from '../../support/cluster.js';
import { FilesMachine, type Listing } from '../../support/files-service.js';
import { eventually, runToEnd } from '../../support/process.js';
import { byRole, startAll } from '../../support/program-machine.js';
import { needsPython } from '../../support/python.js';
import { describeWithReleases, releasedScript } from '../../support/releases.js';
import { backUp, succeed } from '../../support/restoring.js';

type Uploads = Listing['uploads'];

const FILE_BYTES = 1_500_000;

const attachmentsOf = (directory: string): string[] =>
  fs.existsSync(attachmentsPath(directory))
    ? fs
        .readdirSync(attachmentsPath(directory))
        .filter(isAttachmentName)
        .map((name) => join(attachmentsPath(directory), name))
    : [];

/** Uploads until a file has become an attachment, which needs the format that the leader raises after its start. */
async function uploadAttached(machine: FilesMachine, uploads: Uploads): Promise<void> {
  const before = new Set(attachmentsOf(machine.node.directory));
  await machine.list();
  await eventually('an attachment', async () => {
    await machine.upload(uploads, FILE_BYTES);
    return attachmentsOf(machine.node.directory).some((path) => !before.has(path)) || undefined;
  });
}

/** Restores with `--directory`, and returns the digests of the uploads. */
async function restoreFiles(all: Cluster, ...words: string[]): Promise<Uploads> {
  const target = fs.mkdtempSync(join(all.directory, 'restored-'));
  await succeed(all.nodes[0]!, 'restore', ...words, '--directory', target);
  const files = fs.readdirSync(join(target, 'uploads'), { recursive: true, encoding: 'utf8' });
  const digestOf = (file: string): string =>
    createHash('sha1')
      .update(fs.readFileSync(join(target, 'uploads', file)))
      .digest('hex');
  return Object.fromEntries(
    files.filter((file) => file.includes('/')).map((file) => [basename(file), digestOf(file)]),
  );
}

/** Starts the program on a new node, and returns the uploads that it serves. */
async function served(all: Cluster, node: TestNode, ...flags: string[]): Promise<Uploads> {
  const [machine] = await FilesMachine.on(all, [node]);
  await machine.start(...flags);
  const { uploads } = await machine.list();
  await node.kill();
  return uploads;
}

/** Runs `restore` or `recover` for a new node, and returns the uploads that it serves. */
async function rebuilt(all: Cluster, ...words: string[]): Promise<Uploads> {
  const node = await all.another();
  await succeed(node, ...words, '--listen', node.name, '--data-dir', node.directory);
  return served(all, node);
}

describe('integration: backups of a directory with large files', function () {
  needsPython();
  this.timeout(2 * TEST_TIMEOUT_MS);

  describe('of a node that was killed after its last response', () => {
    const shared = useSharedCluster(() => ({ nodes: 1, starting: [] }));
    const [earlier, uploads]: [Uploads, Uploads] = [{}, {}];
    let [store, key, one_off, at] = ['', '', '', ''];

    before(async () => {
      const all = shared();
      [store, key] = [join(all.directory, 'store'), join(all.directory, 'key')];
      fs.writeFileSync(key, 'a-made-up-key-for-the-backup-tests', { mode: 0o600 });
      const [machine] = await FilesMachine.on(all);
      fs.mkdirSync(machine.path);
      await machine.start('--backup-to', store, '--backup-key', key, '--backup-sync');
      await uploadAttached(machine, earlier);
      at = await separator();
      await uploadAttached(machine, Object.assign(uploads, earlier));
      one_off = await backUp(all, machine.node);
      await machine.node.kill();
    });

    it('restores the files from the encrypted continuous backup, now and at an earlier time', async () => {
      expect(await restoreFiles(shared(), store, '--backup-key', key)).to.deep.equal(uploads);
      expect(await restoreFiles(shared(), store, '--backup-key', key, '--at', at)).to.deep.equal(earlier);
    });

    it('restores a data directory from a one-off backup', async () => {
      expect(await rebuilt(shared(), 'restore', one_off)).to.deep.equal(uploads);
    });

    itSlow('restores a data directory from the continuous backup, now and at an earlier time', async () => {
      expect(await rebuilt(shared(), 'restore', store, '--backup-key', key)).to.deep.equal(uploads);
      expect(await rebuilt(shared(), 'restore', store, '--backup-key', key, '--at', at)).to.deep.equal(
        earlier,
      );
    });

    itSlow('restores the files from a one-off backup, and checks both backups', async () => {
      expect(await restoreFiles(shared(), one_off)).to.deep.equal(uploads);
      await succeed(shared().nodes[0]!, 'backup', '--check', one_off);
      await succeed(shared().nodes[0]!, 'backup', '--check', store, '--backup-key', key);
    });

    itSlow('restores with --restore-if-empty', async () => {
      const [node, copy] = [await shared().another(), `${store}-copy`];
      fs.cpSync(store, copy, { recursive: true });
      const flags = ['--backup-to', copy, '--backup-key', key, '--restore-if-empty', '--listen', node.name];
      expect(await served(shared(), node, ...flags)).to.deep.equal(uploads);
    });

    itSlow('refuses every restore and check of a backup that lacks an attachment', async () => {
      const all = shared();
      const [target, node] = [join(all.directory, 'refused'), await all.another()];
      for (const [original, ...flags] of [[one_off], [store, '--backup-key', key]] as const) {
        const copy = `${original}-damaged`;
        fs.cpSync(original, copy, { recursive: true });
        const files = fs.readdirSync(copy, { recursive: true, encoding: 'utf8' });
        const lost = files.find((file) => basename(dirname(file)) === 'attachments')!;
        fs.rmSync(join(copy, lost));
        for (const words of [
          ['restore', copy, '--directory', target],
          ['restore', copy, '--listen', node.name, '--data-dir', target],
          ['backup', '--check', copy],
        ]) {
          const { code, stderr } = await all.command(...words, ...flags);
          expect(stderr).to.include(`${basename(lost)} is missing`);
          expect([code, fs.existsSync(target)]).to.deep.equal([1, false]);
        }
      }
    });

    describeWithReleases('with release 0.4.0', () => {
      itSlow('is refused whole', async () => {
        const [script, target] = [await releasedScript('0.4.0'), join(shared().directory, 'old')];
        for (const words of [[one_off], [store, '--backup-key', key]]) {
          const { code, stderr } = await runToEnd([
            process.execPath,
            script,
            'restore',
            ...words,
            '--directory',
            target,
          ]);
          expect(stderr).to.match(/format [36]/);
          expect([code, fs.existsSync(target)]).to.deep.equal([1, false]);
        }
      });
    });
  });

  describeWithReleases('taken by release 0.4.0', () => {
    const cluster = useClusters();

    itSlow('are refused, because they would lack the attachments', async () => {
      const all = await cluster({ nodes: 1, starting: [] });
      const [[machine], target] = [await FilesMachine.on(all), join(all.directory, 'old')];
      fs.mkdirSync(machine.path);
      await machine.start();
      await uploadAttached(machine, {});
      const words = ['backup', target, '--ask', machine.node.name, '--timeout-ms', '30000'];
      const { code, stderr } = await runToEnd([process.execPath, await releasedScript('0.4.0'), ...words]);
      expect(stderr).to.include('the log has format 6');
      expect([code, fs.existsSync(target)]).to.deep.equal([1, false]);
    });
  });

  describe('with a long interval', () => {
    const cluster = useClusters();

    it('uploads after each local snapshot, so that the log is compacted', async () => {
      const all = await cluster({ nodes: 1, starting: [] });
      const [machine] = await FilesMachine.on(all);
      fs.mkdirSync(machine.path);
      const backup = ['--backup-to', join(all.directory, 'store'), '--backup-every', '1h'];
      await machine.start(...backup, '--snapshot-log-bytes', String(FILE_BYTES));
      await backupOf(machine.node, 'a timeline', ({ timeline }) => timeline !== null);
      await uploadAttached(machine, {});
      const early = attachmentsOf(machine.node.directory);
      await eventually('the compaction', async () => {
        const before = await backupOf(machine.node, 'the status', () => true);
        await machine.upload({}, 2 * FILE_BYTES);
        // The uploader has a low priority, so on a busy machine it would fall behind unlimited writes.
        await backupOf(machine.node, 'an upload', ({ uploaded }) => uploaded > before.uploaded);
        return !early.some(fs.existsSync) || undefined;
      });
    });
  });

  describe('of three nodes', () => {
    const cluster = useClusters();

    itSlow('takes a damaged attachment from another member, in a backup and in a recovery', async () => {
      const all = await cluster({ nodes: 3, starting: [], flags: STABLE_PRIMARY_FLAGS });
      const [machines, store] = [await FilesMachine.on(all), join(all.directory, 'store')];
      for (const { path } of machines) fs.mkdirSync(path);
      // With --backup-sync, verification does not run at a low priority.
      await startAll(machines, '--backup-to', store, '--backup-every', '100ms', '--backup-sync');
      const [primary, one, other] = await byRole(machines);
      const uploads: Uploads = {};
      await uploadAttached(primary, uploads);
      await all.settled();
      const damage = ({ node }: FilesMachine): void =>
        fs.writeFileSync(attachmentsOf(node.directory)[0]!, 'damaged');
      damage(one);
      expect(await restoreFiles(all, await backUp(all, one.node))).to.deep.equal(uploads);

      const isVerified = ({ verified_at_ms, lag_ms }: BackupStatus): boolean =>
        verified_at_ms !== null && lag_ms === 0;
      expect((await backupOf(await all.leader(), 'a verification', isVerified)).problems).to.deep.equal([]);
      await Promise.all(all.running.map((node) => node.kill()));
      expect(await restoreFiles(all, store)).to.deep.equal(uploads);
      damage(one);
      expect(await rebuilt(all, 'recover', one.node.directory, other.node.directory)).to.deep.equal(uploads);
    });
  });
});
