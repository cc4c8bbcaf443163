import { readFileSync } from 'node:fs';
import { basename } from 'node:path';
import { anonymous_rss_bytes, descendants } from '../../../bench/proc.js';
import { openFilesOf, processInfo } from '../../../src/process/processes.js';
import { firstGroup } from '../../support/patterns.js';
import { runToEnd } from '../../support/process.js';
import type { Measurement } from './levels.js';

/** The script that verifies a backup. It exits when it has finished, which is not a restart. */
const VERIFIER = 'replay-main.js';

/** Measures the directories of one machine, its node and all descendants of the node. */
export class MachineReader {
  #previous_pids: readonly number[] = [];

  constructor(
    private readonly name: string,
    private readonly node_pid: number,
    private readonly directories: readonly string[],
  ) {}

  async read(): Promise<Measurement[]> {
    // du exits with 1 if a file is deleted meanwhile, and still prints the total.
    const { stdout } = await runToEnd(['du', '--summarize', '--total', '-k', ...this.directories]);
    const disk_kib = Number(firstGroup(/(\d+)\s+\S+\n$/, stdout));
    const pids = descendants([this.node_pid]);
    // A short-lived process only counts towards the number of processes.
    const lasting = pids.filter((pid) => this.#previous_pids.includes(pid));
    this.#previous_pids = pids;
    return [
      { subject: this.name, resource: 'disk_mib', value: disk_kib / 1024 },
      { subject: this.name, resource: 'processes', value: pids.length },
      ...lasting.flatMap((pid) => this.#readProcess(pid)),
    ];
  }

  #readProcess(pid: number): Measurement[] {
    const files = openFilesOf(pid);
    const name = nameOf(pid);
    if (files === undefined || name === undefined || name === VERIFIER) return [];
    const subject = `${this.name}, ${name} (${pid})`;
    return [
      { subject, resource: 'memory_mib', value: anonymous_rss_bytes(pid) / 2 ** 20 },
      { subject, resource: 'descriptors', value: files.length },
    ];
  }
}

/** The name of a process's script, or else of its executable. Undefined if it has exited. */
function nameOf(pid: number): string | undefined {
  try {
    const words = readFileSync(`/proc/${pid}/cmdline`, 'utf8').split('\0');
    const script = words.find((word) => /\.(js|py)$/.test(word));
    return script === undefined ? processInfo(pid)?.command : basename(script);
  } catch {
    return undefined;
  }
}
