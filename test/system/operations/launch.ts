import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, realpathSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { whyNoMounts } from '../faults/support/small-disk.js';
import { PROJECT } from '../../support/project.js';

export interface SeedOptions {
  /** Determines the mode, the key, the steps and the choices within each step. */
  readonly seed: number;
  /** The number of random steps, including the installation. */
  readonly length: number;
  /** Names of procedures to run instead of random steps. */
  readonly steps?: readonly string[] | undefined;
  readonly has_releases: boolean;
  /** Prints each action to standard error. */
  readonly verbose?: boolean;
}

export interface SeedJob extends SeedOptions {
  readonly directory: string;
  readonly can_mount: boolean;
}

export interface SeedResult {
  readonly passed: boolean;
  /** One line on success. On failure, also the steps, the node logs and the replay command. */
  readonly report: string;
}

/**
 * Runs a seed in its own process and, where permitted, its own mount namespace, so that its ports and mounts are
 * released when it exits. The directory of a failed seed is retained for its logs.
 */
export async function launchSeed(options: SeedOptions, signal?: AbortSignal): Promise<SeedResult> {
  const directory = realpathSync(mkdtempSync(join(tmpdir(), `paxosd-operations-${options.seed}-`)));
  const job: SeedJob = { ...options, directory, can_mount: whyNoMounts() === undefined };
  const script = join(PROJECT, 'dist/test/system/operations/run-seed.js');
  const command = [process.execPath, '--enable-source-maps', script, JSON.stringify(job)];
  const [file, ...args] = job.can_mount ? ['unshare', '--mount', ...command] : command;
  const env = { ...process.env, PAXOSD_KEY_FILE: undefined, PAXOSD_CLIENT: undefined };
  const child = spawn(file!, args, { env, stdio: ['ignore', 'pipe', 'inherit'] });
  const interrupt = (): void => void child.kill('SIGTERM');
  signal?.addEventListener('abort', interrupt);
  const [report] = await Promise.all([text(child.stdout), once(child, 'close')]);
  signal?.removeEventListener('abort', interrupt);
  const passed = child.exitCode === 0;
  if (passed) rmSync(directory, { recursive: true, force: true, maxRetries: 5 });
  return { passed, report: report.trimEnd() };
}
