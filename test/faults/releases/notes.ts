import { copyFileSync, mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import { freePorts } from '../../support/cluster-ports.js';
import type { TestNode } from '../../support/cluster.js';
import { PROJECT } from '../../support/process.js';

/** The SQLite program of `examples/notes`, in a folder of its own as on a separate machine. */
export class Notes {
  private constructor(
    /** The flags of `paxosd start` that run and replicate it. */
    readonly flags: readonly string[],
    private readonly url: string,
  ) {}

  static async install(folder: string): Promise<Notes> {
    mkdirSync(folder, { recursive: true });
    const script = join(folder, 'notes.py');
    copyFileSync(join(PROJECT, 'examples/notes/notes.py'), script);
    const [port, proxy] = await freePorts(2);
    const flags = ['--run', `python3 ${script} ${port}`, '--keep', join(folder, 'data.db')];
    return new Notes([...flags, '--front', `127.0.0.1:${proxy}=${port}`], `http://127.0.0.1:${proxy}/`);
  }

  async write(text: string): Promise<void> {
    const request = { method: 'POST', body: new URLSearchParams({ text }), redirect: 'manual' } as const;
    expect((await fetch(this.url, { ...request, headers: { connection: 'close' } })).status).to.equal(303);
  }

  /** All notes, oldest first. */
  async read(): Promise<string[]> {
    const page = await (await fetch(this.url, { headers: { connection: 'close' } })).text();
    return [...page.matchAll(/<\/small> (.*)<\/li>/g)].map(([, text = '']) => text).toReversed();
  }
}

/** Waits until `node` is ready and reports that the program runs at one of `candidates`, and returns that one. */
export async function primaryAmong(candidates: readonly TestNode[], node: TestNode): Promise<TestNode> {
  const { kept } = await node.until('a primary', (status) =>
    candidates.some(({ name }) => status.ready && status.kept?.runs_on === name),
  );
  return candidates.find(({ name }) => name === kept?.runs_on)!;
}
