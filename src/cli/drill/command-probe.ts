/** Writes and checks with the user's shell commands, `--write` and `--check`. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { signal } from '../../process/process-tree.js';
import type { CheckResult, Probe } from './drill.js';

/** The end of a failed command's error output is quoted, up to this length. */
const MAX_OUTPUT_LENGTH = 300;

export interface CommandProbeOptions {
  readonly write: string;
  readonly check: string;
  readonly timeout_ms: number;
  readonly interruption: AbortSignal;
}

export class CommandProbe implements Probe {
  readonly is_manual = false;
  readonly #options: CommandProbeOptions;

  constructor(options: CommandProbeOptions) {
    this.#options = options;
  }

  write(id: string, address: string): Promise<string | undefined> {
    return this.#run('write', id, address);
  }

  async check(ids: readonly string[], address: string): Promise<CheckResult> {
    const missing: string[] = [];
    let detail: string | undefined;
    for (const id of ids) {
      const failure = await this.#run('check', id, address);
      if (failure === undefined) continue;
      missing.push(id);
      detail = failure;
    }
    return { missing, detail };
  }

  /**
   * Resolves to undefined if the command exits with 0, and otherwise to a description of its failure. It has
   * its own process group, so that a timeout or an interruption ends a whole pipeline.
   */
  async #run(name: 'write' | 'check', id: string, address: string): Promise<string | undefined> {
    const { timeout_ms, interruption } = this.#options;
    interruption.throwIfAborted();
    const child = spawn('/bin/sh', ['-c', this.#options[name]], {
      detached: true,
      env: { ...process.env, PAXOSD_DRILL_ID: id, PAXOSD_DRILL_ADDRESS: address },
      stdio: ['ignore', 'ignore', 'pipe'],
    });
    let output = '';
    child.stderr.setEncoding('utf8').on('data', (text: string) => {
      output = (output + text).slice(-MAX_OUTPUT_LENGTH);
    });
    const kill = (): void => {
      if (child.pid !== undefined) signal(-child.pid, 'SIGKILL');
    };
    const timeout = AbortSignal.timeout(timeout_ms);
    for (const cause of [timeout, interruption]) cause.addEventListener('abort', kill);
    try {
      // `close` would also wait for a background process that has inherited the pipe.
      await once(child, 'exit');
      if (child.exitCode === 0) return undefined;
      await nextTurn();
    } finally {
      for (const cause of [timeout, interruption]) cause.removeEventListener('abort', kill);
      child.stderr.destroy();
    }
    interruption.throwIfAborted();
    if (timeout.aborted) return `--${name} did not finish within ${timeout_ms} ms`;
    const end =
      child.exitCode === null ? `was killed by ${child.signalCode}` : `exited with ${child.exitCode}`;
    const quoted = output.trim().replaceAll(/\s+/g, ' ');
    return `--${name} ${end}${quoted === '' ? '' : ` after the output "${quoted}"`}`;
  }
}
