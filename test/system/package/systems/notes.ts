import { fileURLToPath } from 'node:url';
import { expect } from 'chai';
import { Program } from '../../../support/process.js';
import { succeed, WAIT, type Site } from './systems.js';

const WRITER = fileURLToPath(import.meta.resolve('./writer.js'));

/** The writes to wait for before and after an event. */
const BATCH = 10;

/** Creates the notes at the first start of PocketBase. Without a superuser, it would open a browser. */
export const MIGRATION = `migrate((app) => {
  app.save(new Collection({ type: 'base', name: 'notes', createRule: '', listRule: '', fields: [{ type: 'text', name: 'text' }] }));
  const admin = new Record(app.findCollectionByNameOrId('_superusers'));
  admin.set('email', 'ann@here.example');
  admin.setRandomPassword();
  app.save(admin);
})`;

/** The commands that access a program. They run on the site's network. */
export interface Client {
  /** Writes the notes PREFIX-0, PREFIX-1 and so on, and prints each acknowledged one. */
  write(prefix: string): string[];
  /** Prints all notes. */
  readonly list: readonly string[];
}

/** Posts notes to `urls`. `listing` is a URL, or a curl pattern for several, that returns them all. */
export function formClient(urls: readonly string[], listing: string, certificate = ''): Client {
  const env =
    certificate === '' ? [] : ['env', `NODE_EXTRA_CA_CERTS=${certificate}`, `CURL_CA_BUNDLE=${certificate}`];
  return {
    write: (prefix) => [...env, process.execPath, WRITER, prefix, ...urls],
    list: [...env, 'curl', '--silent', '--show-error', '--fail', '--noproxy', '*', listing],
  };
}

/** The notes that a site's cluster has acknowledged. */
export class Notes {
  readonly acknowledged: string[] = [];
  #writers = 0;

  constructor(
    private readonly site: Site,
    public client: Client,
  ) {}

  /** Writes before, during and after `event`, and then verifies all notes. `event` can wait for further writes. */
  async writeDuring(event?: (more: () => Promise<void>) => Promise<void>): Promise<void> {
    await this.writeUnverified(event);
    await this.verify();
  }

  writeUnverified(event?: (more: () => Promise<void>) => Promise<void>): Promise<void> {
    return this.writeUntil(async (more) => {
      await event?.(more);
      await more();
    });
  }

  /** Writes before and during `event`, which may end the service. */
  async writeUntil(event: (more: () => Promise<void>) => Promise<unknown>): Promise<void> {
    const writer = new Program('writer', [
      ...this.site.within,
      ...this.client.write(`note-${++this.#writers}`),
    ]);
    const written = (): string[] => writer.stdout.split('\n').slice(0, -1);
    const more = async (): Promise<void> => {
      const wanted = written().length + BATCH;
      await writer.until('more writes', () => written().length >= wanted || undefined, WAIT.timeout_ms);
    };
    try {
      await more();
      await event(more);
    } finally {
      await writer.end();
    }
    this.acknowledged.push(...written());
  }

  /** Resolves to the notes that the program has. */
  async list(): Promise<string[]> {
    return (await succeed([...this.site.within, ...this.client.list])).match(/note-\d+-\d+/g) ?? [];
  }

  /** Stops expecting the notes that the program has lost, and resolves to their number. */
  async forgetLost(): Promise<number> {
    const stored = new Set(await this.list());
    const all = this.acknowledged.splice(0);
    this.acknowledged.push(...all.filter((note) => stored.has(note)));
    return all.length - this.acknowledged.length;
  }

  /** Checks that the program has every acknowledged note, and none twice. Resolves to its notes. */
  async verify(): Promise<string[]> {
    const stored = await this.list();
    expect(stored).to.include.members(this.acknowledged);
    expect(new Set(stored).size).to.equal(stored.length);
    return stored;
  }
}
