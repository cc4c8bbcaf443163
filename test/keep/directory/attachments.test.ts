import { expect } from 'chai';
import { randomBytes } from 'node:crypto';
import * as fs from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { JournalError } from '../../../src/journal/journal-error.js';
import { formatChunk } from '../../../src/keep/common/log-entries.js';
import { WINDOW_BYTES, type CutRequest } from '../../../src/keep/capture/capture.js';
import { DirectoryCapture } from '../../../src/keep/primary/directory-capture.js';
import { TransferWindow } from '../../../src/keep/primary/transfer-window.js';
import type { ControlClient } from '../../../src/keep/replica/control.js';
import { attachmentsPath, DRAFT_SUFFIX, isAttachmentName } from '../../../src/snapshots/attachments.js';
import { describeTree, usePair, type Pair } from './support.js';

const MIB = 2 ** 20;

describe('--keep DIR with attachments', () => {
  const newPair = usePair();

  async function promoted(): Promise<Pair> {
    const pair = newPair();
    pair.request = { window_bytes: WINDOW_BYTES.min };
    await pair.promote();
    await pair.cut();
    return pair;
  }

  it('sends a large change as attachments', async () => {
    const pair = await promoted();
    fs.writeFileSync(pair.primary.at('file'), randomBytes(5 * MIB));
    expect(await pair.cut()).to.be.below(5 * MIB);
    expect(await pair.replicated()).to.deep.equal(describeTree(pair.primary.path));
  });

  it('sends a change inline if no draft can be written', async () => {
    const pair = await promoted();
    fs.writeFileSync(attachmentsPath(dirname(pair.primary.replica_dir)), '');
    fs.writeFileSync(pair.primary.at('file'), randomBytes(2 * MIB));
    expect(await pair.cut()).to.be.above(2 * MIB);
    expect(await pair.replicated()).to.deep.equal(describeTree(pair.primary.path));
  });

  it('completes a transaction from a snapshot that was saved between its deleted attachments', async () => {
    const pair = await promoted();
    fs.writeFileSync(pair.primary.at('file'), randomBytes(5 * MIB));
    await pair.cut();
    fs.writeFileSync(pair.primary.at('file'), randomBytes(7 * MIB));
    while (!(await pair.step()).chunks.some(isAttachmentName));
    const { replica } = pair.replica;
    expect(replica.epochs.unfinished).to.be.above(0);
    const path = join(pair.top, 'snapshots', '0.app');
    await replica.save(path);
    await replica.load(path);
    expect(await pair.replicated()).to.deep.equal(describeTree(pair.primary.path));
  });

  describe('in the node', () => {
    /** Polls until a cut has a draft. */
    async function withDraft(): Promise<{
      capture: DirectoryCapture;
      path: string;
      released: string[];
      lost: Promise<void>;
    }> {
      const { primary } = await promoted();
      const [data_dir, released] = [dirname(primary.replica_dir), [] as string[]];
      let onLost = (): void => undefined;
      const lost = new Promise<void>((resolve) => (onLost = resolve));
      const request = (_: string, cut: CutRequest): Promise<unknown> => primary.service.cut(cut);
      const capture = new DirectoryCapture({
        control: Object.assign(primary.control, { request: request as ControlClient['request'] }),
        program: {
          suspend: () => undefined,
          resume: () => undefined,
          pids: () => [],
          namespace_pid: undefined,
        },
        hasOutput: () => true,
        hasLeft: () => false,
        whyHeld: () => Promise.resolve(undefined),
        isReplicated: () => true,
        attachments: {
          release: (name) => Promise.resolve(void released.push(name)),
          releaseAll: () => Promise.resolve(),
        },
        data_dir,
        onLost,
        log: () => undefined,
      });
      fs.writeFileSync(primary.at('file'), randomBytes(MIB / 4));
      while ((await capture.poll()) === 0);
      return { capture, path: join(attachmentsPath(data_dir), capture.part(0)!), released, lost };
    }

    for (const end of ['confirm', 'stop'] as const) {
      it(`releases a draft at ${end}, and not before`, async () => {
        const { capture, path, released } = await withDraft();
        expect(released).to.deep.equal([]);
        capture[end]();
        expect(released).to.deep.equal([basename(path)]);
      });
    }

    it('ends the epoch if a chunk is submitted again and its draft is gone', async () => {
      const { capture, path, lost } = await withDraft();
      fs.rmSync(path + DRAFT_SUFFIX);
      capture.part(0);
      await lost;
    });
  });

  for (const code of ['missing', 'corrupt']) {
    it(`fails instead of rejecting a chunk whose attachment is ${code}`, async () => {
      const pair = await promoted();
      const { replica, service, replica_dir } = pair.primary;
      fs.writeFileSync(pair.primary.at('file'), randomBytes(MIB / 4));
      let content: string | undefined;
      while (content === undefined) {
        [content] = (await service.cut({ has_output: true, is_held: false, ...pair.request })).chunks;
      }
      const path = join(attachmentsPath(dirname(replica_dir)), content);
      if (code === 'corrupt') fs.writeFileSync(path, fs.readFileSync(path + DRAFT_SUFFIX).fill(0, 100, 200));
      const chunk = formatChunk({ epoch: 1, no: replica.epochs.no + 1, is_last: true, content });
      expect(() => replica.handle(chunk, 1, pair.log.length))
        .to.throw(JournalError)
        .with.property('code', code);
    });
  }
});

describe('the transfer window', () => {
  /** Returns the window, and the time of its transfer, after many uploads over a link with these properties. */
  function settle(fixed_ms: number, bytes_per_ms: number): [bytes: number, ms: number] {
    const window = new TransferWindow();
    window.note(0, fixed_ms);
    for (let i = 0; i < 20; i++) window.note(window.bytes, fixed_ms + window.bytes / bytes_per_ms);
    return [window.bytes, window.bytes / bytes_per_ms];
  }

  it('has the data of about 100 ms', () => expect(settle(1, 20_000)[1]).to.be.closeTo(100, 5));

  it('is not reduced by the round trips of a distant cluster', () =>
    expect(settle(150, 10_000)[1]).to.be.above(300));

  it('stays within its limits', () =>
    expect([settle(1, 10)[0], settle(1, 1e9)[0]]).to.deep.equal([WINDOW_BYTES.min, WINDOW_BYTES.max]));
});
