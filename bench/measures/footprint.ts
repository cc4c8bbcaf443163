/** Measures costs of `--keep DIR` that only a long-running service shows, in each checkout. */
import { spawnSync } from 'node:child_process';
import { readlinkSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { connect, type Socket } from 'node:net';
import { join } from 'node:path';
import { appPid } from '../cluster.js';
import { checkoutsOf, sideBySide, type Checkout, type Context, type Measure } from '../context.js';
import { KeptCluster, type KeptOptions, type Placement } from '../kept/cluster.js';
import { ProgramClient } from '../kept/program-client.js';
import type { BenchNode } from '../node.js';
import { LOOPBACK } from '../paths.js';
import { descendants, rss_bytes } from '../proc.js';
import { figure, mean, over, spread } from '../stats.js';
import { pause } from '../wait.js';

const MIB = 2 ** 20;

/** Starts a cluster, and returns the checkout's name and the cells that `measure` finds. */
async function rowOf(
  context: Context,
  { name, script }: Checkout,
  options: KeptOptions,
  measure: (placement: Placement, client: ProgramClient) => Promise<string[]>,
): Promise<string[]> {
  const cluster = await KeptCluster.start(context, { ...options, script });
  try {
    const placement = await cluster.placement();
    const client = await ProgramClient.open(placement.primary.front);
    return [name, ...(await measure(placement, client).finally(() => client.close()))];
  } finally {
    await cluster.remove();
  }
}

const FILES = 40;

/** The space counts as returned when at most this share of it is still used. */
const RETAINED_SHARE = 0.2;

export const freedSpace: Measure = {
  name: 'freed-space',
  title: 'Disk space after a deletion',
  steps: () => 1,
  async run(context) {
    const { title } = this;
    context.step(title);
    const { directory, footprint } = context.scale;
    const measure = async ({ primary, others }: Placement, client: ProgramClient): Promise<string[]> => {
      const largest_mib = (): number =>
        Math.max(...[primary, ...others].map(({ node }) => storedBytes(node))) / MIB;
      for (let i = 0; i < FILES; i++) await client.ask(`files/1/${(directory.upload_mb * 1e6) / FILES}`);
      const before_mib = largest_mib();
      await rm(join(primary.home, 'files'), { recursive: true });
      const from_ms = performance.now();
      for (;;) {
        await client.ask('write');
        await pause(1_000);
        const after_mib = largest_mib();
        const elapsed_ms = performance.now() - from_ms;
        const is_freed = after_mib <= RETAINED_SHARE * before_mib;
        if (!is_freed && elapsed_ms < footprint.reclaim_ms) continue;
        const seconds = Math.round(elapsed_ms / 1000);
        return [figure(before_mib), figure(after_mib), is_freed ? String(seconds) : `more than ${seconds}`];
      }
    };
    const rows = await sideBySide(context, (checkout) => rowOf(context, checkout, {}, measure));
    const text =
      `The program writes ${directory.upload_mb} MB of files, which are then deleted. One small write per second follows. ` +
      'Sizes are those of the largest data directory, without its log.';
    const headings = ['checkout', 'MiB before', 'MiB after', 's until four fifths are free'];
    return { title, text: [text], tables: [{ headings, rows }] };
  },
};

function storedBytes({ directory }: BenchNode): number {
  // du reports an error for a file that is deleted meanwhile, but still prints the total.
  const words = ['-sB1', '--exclude=journal', '--exclude=attachments', directory];
  return Number.parseInt(spawnSync('du', words, { encoding: 'utf8' }).stdout);
}

const ROUND_TRIP_MS = 20;
const DOWNLOAD_MIB = 30;
const PAUSED_COUNTS = [9, 100];

/** A slow download is abandoned after this time, and its rate so far counts. */
const MAX_DOWNLOAD_MS = 1_000;

export const pausedDownloads: Measure = {
  name: 'paused-downloads',
  title: 'A download beside paused ones',
  steps: () => 1,
  async run(context) {
    const { title } = this;
    context.step(title);
    const { rounds, warm_up_ms } = context.scale;
    const measure = async ({ primary: { front } }: Placement): Promise<string[]> => {
      const rates = async (): Promise<number[]> => {
        const found: number[] = [];
        while (found.length < 2 * rounds + 1) found.push(await downloadRate(front));
        return found;
      };
      // The first downloads warm up the JIT compiler.
      await rates();
      const alone = spread(await rates()).median;
      const cells = [figure(alone / 1e6)];
      const paused: Socket[] = [];
      for (const count of PAUSED_COUNTS) {
        while (paused.length < count) paused.push(requestDownload(front).pause());
        // The paused downloads first fill their buffers.
        await pause(2 * warm_up_ms);
        cells.push(over(await rates(), (rate) => rate / alone));
      }
      for (const socket of paused) socket.destroy();
      return cells;
    };
    const options = { round_trip_ms: ROUND_TRIP_MS, flags: ['--front-mode', 'http'] };
    const rows: string[][] = [];
    for (const checkout of checkoutsOf(context)) rows.push(await rowOf(context, checkout, options, measure));
    const text =
      `Clients request ${DOWNLOAD_MIB} MiB from the primary in HTTP mode, and do not read. Another client downloads as much. ` +
      `The simulated round trip between the nodes is ${ROUND_TRIP_MS} ms.`;
    const headings = ['checkout', 'MB/s alone', ...PAUSED_COUNTS.map((count) => `beside ${count} ÷ alone`)];
    return { title, text: [text], tables: [{ headings, rows }] };
  },
};

function requestDownload(port: number): Socket {
  const socket = connect({ host: LOOPBACK, port }).on('error', () => undefined);
  socket.write(`GET /download/${DOWNLOAD_MIB} HTTP/1.1\r\nHost: bench\r\nConnection: close\r\n\r\n`);
  return socket;
}

/** In bytes per second. */
async function downloadRate(port: number): Promise<number> {
  const from_ms = performance.now();
  const socket = requestDownload(port).resume();
  const timer = setTimeout(() => socket.destroy(), MAX_DOWNLOAD_MS);
  await new Promise((resolve) => socket.once('close', resolve));
  clearTimeout(timer);
  return (1000 * socket.bytesRead) / (performance.now() - from_ms);
}

const PAGES = { count: 600, bytes: 12_000, per_s: 40 };

export const leaderMemory: Measure = {
  name: 'leader-memory',
  title: 'Memory of a leader with a backup',
  steps: () => 1,
  async run(context) {
    const { title } = this;
    context.step(title);
    const { backup_ms } = context.scale.footprint;
    const measure = async ({ primary, others }: Placement, client: ProgramClient): Promise<string[]> => {
      const from_ms = performance.now();
      for (let i = 0; performance.now() - from_ms < backup_ms; i++) {
        await client.ask(`overwrite/${i % PAGES.count}/${PAGES.bytes}`);
        await pause(Math.max(0, from_ms + (1000 * i) / PAGES.per_s - performance.now()));
      }
      const { node } = primary;
      const status = await node.status();
      const replica = status === undefined ? 0 : appPid(status);
      const all = ownProcesses(node);
      const uploader = all.filter((pid) => pid !== node.pid && pid !== replica);
      const follower_mib = mean(others, (other) => rss_mib(ownProcesses(other.node)));
      return [...[[node.pid], [replica], uploader, all].map(rss_mib), follower_mib].map(figure);
    };
    const rows = await sideBySide(context, async (checkout) => {
      const store = await mkdtemp(join(context.directory, 'store-'));
      return rowOf(context, checkout, { flags: ['--backup-to', store] }, measure);
    });
    const text =
      `For ${backup_ms / 1000} s, the program overwrites up to ${PAGES.per_s} of ${PAGES.count} files of ${PAGES.bytes / 1000} kB per second, ` +
      'and the leader uploads to a directory. Figures are MiB of resident memory at the end, without the program. ' +
      'Sums count the pages of the runtime once for each process.';
    const headings = [
      'checkout',
      'node',
      'replica process',
      'uploader',
      'the leader in all',
      'a follower in all',
    ];
    return { title, text: [text], tables: [{ headings, rows }] };
  },
};

/** The node and its descendants that run Node.js, which the program and the guard shells do not. */
function ownProcesses({ pid }: BenchNode): number[] {
  return descendants([pid]).filter((one) => {
    try {
      return readlinkSync(`/proc/${one}/exe`) === process.execPath;
    } catch {
      return false;
    }
  });
}

function rss_mib(pids: readonly number[]): number {
  return pids.reduce((sum, pid) => sum + rss_bytes(pid), 0) / MIB;
}
