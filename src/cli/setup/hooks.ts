/**
 * Finds the hooks that reload or restart a replaced service, as after a certificate renewal. They would fail only
 * weeks later, because the service is masked.
 *
 * No unit forwards them under the service's name. It would take the place of the mask, and a drop-in of the package
 * could give it the program's `ExecStart` again.
 */
import { readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { readWholeText } from '../../common/file-io.js';
import { paragraph } from '../terminal/columns.js';
import type { Installation } from './installation.js';

/** The usual places. The search only supports the advice, so it may miss a hook. */
const HOOK_PATHS = [
  '/etc/letsencrypt/cli.ini',
  '/etc/letsencrypt/renewal',
  '/etc/letsencrypt/renewal-hooks',
  '/etc/dehydrated',
  '/etc/logrotate.d',
  '/etc/crontab',
  ...['d', 'hourly', 'daily', 'weekly', 'monthly'].map((period) => `/etc/cron.${period}`),
  '/var/spool/cron',
];

const MAX_DEPTH = 2;
const MAX_HOOK_BYTES = 256 * 1024;

const SERVICE_COMMAND = /\b(systemctl|service|invoke-rc\.d)\s|\/etc\/init\.d\//;
const RELOAD_OR_RESTART = /^[\w-]*(reload|restart)$/;

/** Returns the numbers of the lines that reload or restart the unit `id`. Pure. */
export function hookLinesIn(text: string, id: string): number[] {
  const names = [id, id.replace(/\.service$/, '')];
  return text.split('\n').flatMap((line, i) => {
    const commands = line.trimStart().startsWith('#') ? [] : line.split(/[;&|]/);
    const is_hook = commands.some((command) => {
      const words = command.replace('/etc/init.d/', '').split(/[\s"']+/);
      const has_unit = words.some((word) => names.includes(word));
      return SERVICE_COMMAND.test(command) && has_unit && words.some((word) => RELOAD_OR_RESTART.test(word));
    });
    return is_hook ? [i + 1] : [];
  });
}

/** Resolves to places such as /etc/logrotate.d/prosody:7. Their text may have secrets, so it is not returned. */
export async function findHooks(id: string, paths = HOOK_PATHS, depth = 0): Promise<string[]> {
  const places: string[] = [];
  for (const path of paths) {
    try {
      const stats = statSync(path);
      if (stats.isDirectory() && depth < MAX_DEPTH) {
        const children = readdirSync(path).map((name) => join(path, name));
        places.push(...(await findHooks(id, children, depth + 1)));
      } else if (stats.isFile() && stats.size <= MAX_HOOK_BYTES) {
        places.push(...hookLinesIn(await readWholeText(path), id).map((line) => `${path}:${line}`));
      }
    } catch {
      // Most of the paths do not exist, and an unreadable one must not prevent the set-up.
    }
  }
  return places;
}

/** Returns the commands that hooks must use instead. */
export function hookAdvice({ name, files }: Pick<Installation, 'name' | 'files'>, replaces: string): string {
  const can_reload = files.some(({ text }) => /^ExecReload=/m.test(text));
  const restart = `systemctl try-restart paxosd@${name}`;
  const old = replaces.replace(/\.service$/, '');
  const reload = can_reload ? `systemctl reload paxosd@${name}` : restart;
  return (
    paragraph(
      `Hooks that reload or restart ${replaces}, as after a certificate renewal, no longer reach the program. ` +
        'Change them on every machine, and let no two machines restart at the same time:',
    ) + `\n  systemctl reload ${old}   ->  ${reload}\n  systemctl restart ${old}  ->  ${restart}\n`
  );
}

/** Returns the text for the result of `findHooks`. */
export function hookList(places: readonly string[]): string {
  if (places.length === 0) return '';
  return `\nThese lines seem to reload or restart the replaced service:\n\n${places.map((place) => `  ${place}\n`).join('')}`;
}
