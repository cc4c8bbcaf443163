import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { PROJECT } from '../../../support/project.js';

/** A release of a key-value application that has one npm dependency. */
export interface AppRelease {
  /** Distinguishes the source of releases. */
  readonly number: number;
  /** The version of the dependency. Each one formats responses differently. */
  readonly dependency: number;
  /** Whether `load` throws. */
  readonly cannot_load?: true;
  /** A write of this key crashes it. */
  readonly crash_key?: string;
}

/** Installs a release in `directory`, and returns its command. */
export function installApp(directory: string, release: AppRelease): string[] {
  const { dependency, ...settings } = release;
  const files = {
    'app.mjs': `import { runApp } from '${PROJECT}dist/clients/typescript/app.js';
      import { KvStore } from '${PROJECT}dist/clients/typescript/kv.js';
      import { format } from './node_modules/format/index.mjs';
      const { number, cannot_load, crash_key } = ${JSON.stringify(settings)};
      const store = new KvStore();
      function handle(value) {
        if (crash_key !== undefined && value.includes(crash_key)) throw new Error('cannot handle the key');
        return format(store.apply(value)) + '\\t'.repeat(number);
      }
      function load(path) {
        if (cannot_load) throw new Error('unknown snapshot format');
        return store.load(path);
      }
      await runApp(handle, { read: (value) => store.look(value), state: { save: (path) => store.save(path), load } });`,
    'node_modules/format/index.mjs': `export const format = (json) => json + ' '.repeat(${dependency});`,
    'node_modules/.package-lock.json': JSON.stringify({
      packages: { 'node_modules/format': { version: `${dependency}.0.0` } },
    }),
  };
  for (const [name, text] of Object.entries(files)) {
    mkdirSync(dirname(join(directory, name)), { recursive: true });
    writeFileSync(join(directory, name), text);
  }
  return [process.execPath, join(directory, 'app.mjs')];
}
