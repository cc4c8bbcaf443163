import { mkdirSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { freePorts } from '../../support/cluster-ports.js';
import type { Cluster, TestNode } from '../../support/cluster.js';
import { eventually } from '../../support/process.js';
import type { TriedProgram } from './program.js';

/** A member with its own working directory, which is also the program's HOME. */
export interface Machine {
  readonly node: TestNode;
  readonly machine_dir: string;
  /** The address of its proxy. */
  readonly url: string;
  start(): Promise<unknown>;
}

export async function machinesOf(cluster: Cluster, program: TriedProgram): Promise<Machine[]> {
  const ports = await freePorts(2 * cluster.nodes.length);
  const { directory, file } = program;
  const kept = directory ?? file;
  if (kept === undefined) throw new Error(`the module of ${program.name} has neither "directory" nor "file"`);
  return Promise.all(
    cluster.nodes.map(async (node, i) => {
      const machine_dir = join(cluster.directory, `machine-${i}`);
      mkdirSync(join(machine_dir, directory ?? dirname(kept)), { recursive: true });
      const [port = 0, front = 0] = ports.slice(2 * i);
      await program.install?.(machine_dir, port, i === 0);
      const run = program.run(port, machine_dir);
      const flags = ['--run', run, '--keep', kept, '--front', `127.0.0.1:${front}=${port}`];
      for (const path of program.ignored ?? []) flags.push('--keep-ignore', path);
      return {
        node,
        machine_dir,
        url: `http://127.0.0.1:${front}`,
        start: () =>
          node.launchUnder(['env', '-C', machine_dir, `HOME=${machine_dir}`], ...flags).logged('started'),
      };
    }),
  );
}

export function primaryOf(machines: readonly Machine[], timeout_ms: number): Promise<Machine> {
  const find = (): Machine | undefined =>
    machines.find(({ node }) => {
      const last = node.process.stderr.match(/"keep-(runs|follows)"/g)?.at(-1);
      return node.running && last === '"keep-runs"';
    });
  return eventually('the program to run', find, { timeout_ms });
}
