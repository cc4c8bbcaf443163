import { copyFileSync, mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import { ProgramMachine } from './program-machine.js';
import { PROJECT } from './project.js';

const HEADERS = { connection: 'close' };

/** Runs the SQLite program of `examples/notes`. */
export class NotesMachine extends ProgramMachine {
  readonly database = join(this.path, 'data.db');
  readonly script = join(this.directory, 'notes.py');

  override install(): void {
    mkdirSync(this.path, { recursive: true });
    copyFileSync(join(PROJECT, 'examples/notes/notes.py'), this.script);
  }

  get command(): string[] {
    return ['python3', this.script, `${this.port}`, this.database];
  }

  async write(text: string): Promise<void> {
    const request = { method: 'POST', body: new URLSearchParams({ text }), redirect: 'manual' } as const;
    expect((await fetch(this.url, { ...request, headers: HEADERS })).status).to.equal(303);
  }

  /** All notes, oldest first. */
  async read(): Promise<string[]> {
    const page = await (await fetch(this.url, { headers: HEADERS })).text();
    return [...page.matchAll(/<\/small> (.*)<\/li>/g)].map(([, text = '']) => text).toReversed();
  }
}
