import { fileURLToPath } from 'node:url';
import { expect } from 'chai';
import { Program } from '../../support/process.js';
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

/** The notes that a site's cluster has acknowledged. */
export class Notes {
  readonly acknowledged: string[] = [];
  #writers = 0;

  /** Notes are posted to `urls`. `listing` is a URL, or a curl pattern for several, that returns them all. */
  constructor(
    private readonly site: Site,
    private readonly urls: readonly string[],
    private readonly listing: string,
  ) {}

  /** Writes before, during and after `event`, and then verifies all notes. `event` can wait for further writes. */
  async writeDuring(event: (more: () => Promise<void>) => Promise<void>): Promise<void> {
    const prefix = `note-${++this.#writers}`;
    const writer = new Program('writer', [
      ...this.site.within,
      process.execPath,
      WRITER,
      prefix,
      ...this.urls,
    ]);
    const written = (): string[] => writer.stdout.split('\n').slice(0, -1);
    const more = async (): Promise<void> => {
      const wanted = written().length + BATCH;
      await writer.until('more writes', () => written().length >= wanted || undefined, WAIT.timeout_ms);
    };
    try {
      await more();
      await event(more);
      await more();
    } finally {
      await writer.end();
    }
    this.acknowledged.push(...written());
    await this.verify();
  }

  /** Checks that the program has every acknowledged note, and none twice. Resolves to its notes. */
  async verify(): Promise<string[]> {
    const curl = ['curl', '--silent', '--show-error', '--fail', '--noproxy', '*', this.listing];
    const stored = (await succeed([...this.site.within, ...curl])).match(/note-\d+-\d+/g) ?? [];
    expect(stored).to.include.members(this.acknowledged);
    expect(new Set(stored).size).to.equal(stored.length);
    return stored;
  }
}
