import { expect } from 'chai';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { FileGuard } from '../../../src/app/runtime/file-guard.js';
import type { FileTrust } from '../../../src/journal/application-metadata.js';

class Harness {
  is_active = true;
  version = 'v1';
  used_by: string | undefined = 'v1';
  is_disk_full = false;
  /** Like `ApplicationMetadata`, this changes before it is stored. */
  files: FileTrust = 'trusted';
  stored: FileTrust = 'trusted';
  readonly guard = new FileGuard({
    note: this,
    isActive: () => this.is_active,
    version: () => this.version,
    onStored: () => undefined,
    log: () => undefined,
  });

  async markFiles(files: FileTrust, used_by: string | undefined): Promise<void> {
    this.files = files;
    this.used_by = used_by;
    await Promise.resolve();
    if (this.is_disk_full) throw new Error('no space left on device');
    this.stored = files;
  }

  /** Starts a process, and returns the state in which it finds the files. */
  async start(version: string, role: 'active' | 'standby'): Promise<FileTrust> {
    this.version = version;
    this.is_active = role === 'active';
    await this.guard.beforeStart(undefined);
    return this.guard.files;
  }
}

describe("the record of who has used an application's files", () => {
  it('is marked while the version of a starting process is unknown, and restored for the active one', async () => {
    const harness = new Harness();
    let finishScan = (): void => undefined;
    await harness.guard.beforeStart(new Promise((resolve) => (finishScan = resolve)));
    expect(harness.stored).to.equal('foreign');
    finishScan();
    await nextTurn();
    expect(harness.stored).to.equal('trusted');
  });

  it('stays marked if the scan finds another version', async () => {
    const harness = new Harness();
    await harness.guard.beforeStart(nextTurn().then(() => void (harness.is_active = false)));
    await nextTurn();
    await nextTurn();
    expect(harness.stored).to.equal('foreign');
  });

  it('is not cleared by the late scan of an earlier start', async () => {
    const harness = new Harness();
    let finishScan = (): void => undefined;
    await harness.guard.beforeStart(new Promise((resolve) => (finishScan = resolve)));
    await harness.start('v2', 'standby');
    Object.assign(harness, { version: 'v1', is_active: true });
    finishScan();
    await nextTurn();
    expect(harness.stored).to.equal('foreign');
  });

  it('reveals a version that has started while the node did not know the active one', async () => {
    const harness = Object.assign(new Harness(), { used_by: undefined });
    expect(await harness.start('v2', 'active'), 'after an earlier release').to.equal('trusted');
    expect(await harness.start('v1', 'active')).to.equal('foreign');
    expect(await harness.start('v1', 'active'), 'until it has loaded').to.equal('foreign');
    harness.guard.poll('serving');
    expect(await harness.start('v1', 'active')).to.equal('trusted');
  });

  it('lets a standby restart on its own files, until another version has started', async () => {
    const harness = new Harness();
    expect(await harness.start('v2', 'standby')).to.equal('trusted');
    expect(await harness.start('v2', 'standby')).to.equal('trusted');
    expect(await harness.start('v1', 'active')).to.equal('foreign');
    expect(await harness.start('v2', 'standby')).to.equal('foreign');
  });

  for (const files of ['foreign', 'unknown'] as const) {
    it(`does not let a standby adopt ${files} files by starting twice`, async () => {
      const harness = Object.assign(new Harness(), { files, used_by: undefined });
      expect(await harness.start('v2', 'standby')).to.equal(files);
      expect(await harness.start('v2', 'standby')).to.equal('foreign');
    });
  }

  it('prevents the start of an inactive version if it cannot be stored', async () => {
    const harness = Object.assign(new Harness(), { is_active: false, is_disk_full: true });
    expect(await harness.guard.beforeStart(undefined).catch(String)).to.include('no space');
  });

  it("withholds a standby's entries until it is stored", async () => {
    const harness = Object.assign(new Harness(), { is_disk_full: true });
    harness.guard.poll('standby');
    expect(harness.guard.holds_entries, 'during the write').to.equal(true);
    await nextTurn();
    expect(harness.guard.holds_entries, 'after its failure').to.equal(true);
    harness.is_disk_full = false;
    harness.guard.poll('standby');
    await nextTurn();
    expect(harness.stored).to.equal('foreign');
    expect(harness.guard.holds_entries).to.equal(false);
  });

  it('lets the active version serve although the mark cannot be cleared', async () => {
    const harness = Object.assign(new Harness(), { files: 'foreign', is_disk_full: true });
    harness.guard.poll('serving');
    await nextTurn();
    expect(harness.guard.holds_entries).to.equal(false);
  });
});
