/**
 * Hides the arguments of a command that could be secrets. A secret cannot be recognized, so an argument is
 * shown only if it is recognized as something else: an option's name, an existing path, a port of the program
 * or a common keyword.
 */
import { resolve } from 'node:path';
import { isAccessible } from '../../common/path-errors.js';
import { joinWords } from '../../process/shell-words.js';
import type { RunningProcess } from './running-process.js';

/** `--run` rejects this as a shell operator, so a copy of the printed file cannot start the wrong command. */
export const HIDDEN = '<hidden>';

/** A longer word with one dash may be an option with its value, as in `-psecret`. */
const OPTION = /^(-[A-Za-z]|--[a-z][a-z-]*|--)$/;
const KEYWORD = /^(yes|no|true|false|on|off|run|start|serve|server|web|systemd|localhost)$/;

/** The value of such an option is hidden even if it happens to be a keyword or the name of a file. */
const SECRET_OPTION = /^-.*(pass|secret|token|key|auth)/i;

export function redactCommand([program = '', ...args]: readonly string[], main: RunningProcess): string {
  const addresses = main.listeners.flatMap(({ host, port }) => [
    host,
    `${port}`,
    `:${port}`,
    `${host}:${port}`,
    `[${host}]:${port}`,
    `localhost:${port}`,
  ]);
  const isPublic = (value: string): boolean =>
    KEYWORD.test(value) ||
    addresses.includes(value) ||
    // Resolving "secret/.." would yield an existing path.
    (value !== '' && !value.includes('..') && isAccessible(resolve(main.working_directory, value)));

  const shown = args.map((word, i) => {
    const previous = args[i - 1] ?? '';
    if (SECRET_OPTION.test(previous) && !previous.includes('=')) return HIDDEN;
    if (OPTION.test(word) || isPublic(word)) return joinWords([word]);
    const [, name = '', value = ''] = /^([a-z_-]+)=(.*)$/s.exec(word) ?? [];
    if (isPublic(value) && !SECRET_OPTION.test(`-${name}`)) return joinWords([word]);
    return name.startsWith('--') ? `${name}=${HIDDEN}` : HIDDEN;
  });
  return [joinWords([program]), ...shown].join(' ');
}
