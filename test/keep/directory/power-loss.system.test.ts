import { expect } from 'chai';
import { execFileSync } from 'node:child_process';
import * as fs from 'node:fs';
import { join } from 'node:path';
import { libc } from '../../../src/common/linux.js';
import { whyUnavailable } from '../capture/file-systems.js';
import { describeTree, Pair, type Machine } from './support.js';
import { describeUnless } from '../../support/skipping.js';

/** The smallest size that XFS accepts. The image is sparse. */
const IMAGE_BYTES = 300 * 2 ** 20;
/** A smaller directory is compared in full at each promotion. */
const FILES = 510;

function run(file: string, ...args: string[]): void {
  execFileSync(file, args, { stdio: 'pipe' });
}

function overwrite(path: string, text: string): void {
  const fd = fs.openSync(path, 'r+');
  fs.writeSync(fd, text);
  fs.fdatasyncSync(fd);
  fs.closeSync(fd);
}

/** Leaves the first block of a file only in the page cache, which is the state after a failed writeback. */
function eraseFromImage(path: string, image: string): void {
  const code = `import fcntl, os, struct, sys
FIBMAP = 1
fd = os.open(sys.argv[1], os.O_RDONLY)
os.fsync(fd)
[block] = struct.unpack('i', fcntl.ioctl(fd, FIBMAP, bytes(4)))
size = os.fstatvfs(fd).f_bsize
os.pwrite(os.open(sys.argv[2], os.O_WRONLY), bytes(size), block * size)`;
  run('python3', '-c', code, path, image);
}

/** Keeps a page in the cache, as a backup program that maps the file would. Returns a function that unmaps it. */
function mapFirstPage(path: string): () => void {
  const [PROT_READ, MAP_SHARED] = [1, 1];
  const fd = fs.openSync(path, 'r');
  const address = libc.mmap(0, 1, PROT_READ, MAP_SHARED, fd, 0);
  fs.closeSync(fd);
  libc.strnlen(address, 1);
  return () => void libc.munmap(address, 1);
}

for (const file_system of ['ext4', 'xfs'] as const) {
  const skip_reason = process.getuid?.() === 0 ? whyUnavailable(file_system) : 'needs root';
  const title = `keep, directory: a power failure on ${file_system}`;

  describeUnless(skip_reason)(title, () => {
    let pair: Pair;
    /** The machine whose directories are on the image. It starts as a replica that has saved its known files. */
    let machine: Machine;
    let image: string;
    let volume: string;

    const mount = (from: string): void =>
      run('mount', '-o', file_system === 'xfs' ? 'loop,nouuid' : 'loop', from, volume);

    beforeEach(async () => {
      pair = new Pair();
      machine = pair.replica;
      image = join(pair.top, 'image');
      volume = join(machine.path, '..');
      fs.writeFileSync(image, '');
      fs.truncateSync(image, IMAGE_BYTES);
      run(`mkfs.${file_system}`, '-q', image);
      mount(image);
      for (const path of [machine.path, machine.state]) fs.mkdirSync(path);
      machine.start();
      for (let i = 0; i < FILES; i++) fs.writeFileSync(pair.primary.at(`file-${i}`), '100');
      await pair.promote();
      await pair.replicated();
      await machine.service.release();
      run('sync', '-f', volume);
    });

    afterEach(async () => {
      await machine.service.release();
      machine.replica.store.contents.forget();
      run('umount', '--lazy', volume);
      await pair.close();
    });

    /** A copy of the image has only the blocks that the file system has written to its device. */
    async function losePower(): Promise<void> {
      run('cp', '--sparse=always', image, `${image}.after`);
      await machine.service.release();
      machine.replica.store.contents.forget();
      run('umount', '--lazy', volume);
      mount(`${image}.after`);
      restart();
    }

    function restart(): void {
      machine.start();
      for (const [entry, value] of pair.log.entries()) machine.replica.handle(value, 1, entry);
    }

    it('rolls back a write of the primary that is durable without its timestamps', async () => {
      const expected = describeTree(pair.primary.path);
      await pair.promote(machine);
      await pair.cut();
      overwrite(machine.at('file-0'), '999');
      await losePower();
      await pair.promote(machine);
      expect(describeTree(machine.path)).to.deep.equal(expected);
      expect(fs.readdirSync(machine.state)).to.not.include('before-1');
    });

    for (const is_mapped of [false, true]) {
      const file = is_mapped ? 'mapped file' : 'file';
      it(`loses no ${file} whose writeback had failed before a restart of the replica process`, async () => {
        fs.writeFileSync(pair.primary.at('new'), 'upload');
        const expected = await pair.replicated();
        const known_path = join(machine.state, 'known');
        const known = fs.readFileSync(known_path);
        await machine.service.release();
        // After a failed flush, the list of known files is not replaced.
        fs.writeFileSync(known_path, known);
        eraseFromImage(machine.at('new'), image);
        machine.replica.store.contents.forget();
        restart();
        const unmap = is_mapped ? mapFirstPage(machine.at('new')) : undefined;
        await machine.follow().finally(unmap);
        await machine.service.release();
        run('sync', '-f', volume);
        await losePower();
        await pair.promote(machine);
        expect(describeTree(machine.path)).to.deep.equal(expected);
      });
    }

    for (const role of ['primary', 'replica']) {
      it(`restores the acknowledged writes that a ${role} has not flushed`, async () => {
        if (role === 'primary') await pair.promote(machine);
        const { primary } = pair;
        fs.writeFileSync(primary.at('file-0'), '200', { flag: 'r+' });
        fs.writeFileSync(primary.at('new'), 'upload');
        fs.renameSync(primary.at('file-1'), primary.at('file-2'));
        const expected = await pair.replicated();
        // This commits the file system's journal, so that names and timestamps are durable without the contents.
        fs.writeFileSync(join(volume, 'other'), 'x', { flush: true });
        await losePower();
        await pair.promote(machine);
        expect(describeTree(machine.path)).to.deep.equal(expected);
        expect(fs.readdirSync(machine.state)).to.not.include('before-1');
      });
    }
  });
}
