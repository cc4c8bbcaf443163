import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { splitWords } from '../../../src/process/shell-words.js';
import type { Cluster } from '../../support/cluster.js';
import { ProgramMachine } from '../../support/program-machine.js';
import type { TriedProgram } from './program.js';

/** Installs a program on every node. A machine's directory is also the program's working directory and HOME. */
export function machinesOf(cluster: Cluster, program: TriedProgram): Promise<ProgramMachine[]> {
  const ignored = (program.ignored ?? []).flatMap((path) => ['--keep-ignore', path]);

  class Machine extends ProgramMachine {
    /** Relative to the node's working directory. */
    override readonly path = program.directory;

    override async install(): Promise<void> {
      mkdirSync(join(this.directory, program.directory), { recursive: true });
      await program.install?.(this.directory, this.port, this.node === cluster.nodes[0]);
    }

    get command(): string[] {
      return splitWords(program.run(this.port, this.directory));
    }

    override async start(): Promise<void> {
      const prefix = ['env', '-C', this.directory, `HOME=${this.directory}`];
      await this.node.launchUnder(prefix, ...this.flags(), ...ignored).logged('started');
    }
  }

  return Machine.on(cluster);
}
