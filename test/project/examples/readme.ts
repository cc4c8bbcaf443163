import { mkdir, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect } from 'chai';
import { codeBlocks, readText } from '../docs/markdown.js';
import type { Cluster, ClusterOptions } from '../../support/cluster.js';
import { substitute } from '../../support/patterns.js';
import { PROJECT, runToEnd } from '../../support/process.js';

/** The environment of the example programs. */
const ENV = { PYTHONPATH: `${PROJECT}clients/python`, PYTHONDONTWRITEBYTECODE: '1' };

/** A cluster that runs an example, and the commands of its README. */
export class Example {
  readonly all: Cluster;
  readonly #directory: string;
  readonly #readme: string;

  private constructor(all: Cluster, directory: string, readme: string) {
    this.all = all;
    this.#directory = directory;
    this.#readme = readme;
  }

  /** Starts three nodes with the application that the README starts. */
  static async start(name: string, cluster: (options: ClusterOptions) => Promise<Cluster>): Promise<Example> {
    const readme = readText(`examples/${name}/README.md`);
    const start = /paxosd cluster --nodes 3 --base-port 7101 --data-dir (\w+) --app "([^"]+)"/.exec(readme);
    const [, directory = '', app = ''] = start ?? expect.fail('the README starts no cluster');
    const all = await cluster({ nodes: 3, starting: [], app, env: ENV });
    // The README's commands run in this directory.
    for (const dir of ['examples', 'clients']) await symlink(join(PROJECT, dir), join(all.directory, dir));
    await mkdir(join(all.directory, directory));
    await all.start();
    return new Example(all, `${PROJECT}examples/${name}`, readme);
  }

  /** Substitutes this cluster's addresses into a command line. */
  #localize(line: string): string {
    return line.replaceAll('7101,7102,7103', this.all.servers);
  }

  /** Runs a command in the cluster's directory. */
  run(line: string): ReturnType<Cluster['run']> {
    return this.all.run(line, ['bash', '-c', `exec ${this.#localize(line)}`], ENV, this.all.directory);
  }

  /** Runs the JavaScript program in the README. */
  async program(): Promise<void> {
    const [source = ''] = codeBlocks(this.#readme, 'js');
    const file = join(this.all.directory, 'program.mjs');
    const client = `${PROJECT}dist/clients/typescript/index.js`;
    const imports = substitute(
      this.#localize(source),
      ['paxosd/client', client],
      ["'./", `'${this.#directory}/`],
    );
    await writeFile(file, imports);
    const { code, stderr } = await runToEnd([process.execPath, file]);
    expect({ code, stderr }).to.deep.equal({ code: 0, stderr: '' });
  }

  /** Runs all commands in the README and compares their output. */
  async type(more: (line: string) => string = (line) => line): Promise<void> {
    const text = codeBlocks(this.#readme, 'console').join('');
    const commands = text.match(/^\$ .*$/gm) ?? expect.fail('the README shows no command');
    const script = commands.map((line) => more(this.#localize(line.slice(2)))).join('\n');
    const { stdout, stderr } = await runToEnd(['bash', '-c', `exec 2>&1\n${script}`], {
      env: ENV,
      cwd: this.all.directory,
    });
    expect(stderr + stdout).to.equal(text.replaceAll(/^\$ .*\n/gm, ''));
  }
}
