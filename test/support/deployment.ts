import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { Cluster, SEGMENT_BYTES, type ClusterOptions } from './cluster.js';
import { installMachine, type MachineClass, type Machines, type ProgramMachine } from './program-machine.js';
import { initializeWithRelease } from './releases.js';

/** The names of the machines' directories. */
const NAMES = ['a', 'b', 'c'];

export interface DeploymentOptions extends Omit<ClusterOptions, 'nodes' | 'default_times' | 'starting'> {
  /** The `paxosd` script of another build, which creates the data directories and runs the nodes. */
  readonly script?: string | undefined;
}

/**
 * Creates three nodes with the default timeouts, and installs a program on each. Starts nothing. The caller releases
 * the cluster; a Mocha test uses `useClusters` and `ProgramMachine.on` instead.
 */
export async function installDeployment<M extends ProgramMachine>(
  Machine: MachineClass<M>,
  { script, ...options }: DeploymentOptions,
): Promise<{ cluster: Cluster; machines: Machines<M> }> {
  const cluster = await Cluster.create({ ...options, nodes: NAMES.length, default_times: true });
  if (script !== undefined) {
    for (const node of cluster.nodes) {
      node.script = script;
      rmSync(node.directory, { recursive: true });
    }
    await initializeWithRelease(cluster.nodes, options.segment_bytes ?? SEGMENT_BYTES);
  }
  const machines = cluster.nodes.map((node, i) =>
    installMachine(Machine, node, join(cluster.directory, NAMES[i]!)),
  );
  return { cluster, machines: (await Promise.all(machines)) as M[] as Machines<M> };
}
