import { readFileSync } from 'node:fs';
import { printable } from '../common/logging.js';
import { unlessInaccessible } from '../common/path-errors.js';
import type { Identity } from './pid-namespace.js';

/** A user as which a command runs, and the variables that describe that user. */
export interface User extends Identity {
  readonly env: Readonly<Record<string, string>>;
}

/** Node.js accepts only ids that fit into 31 bits. */
const ID = /^\d{1,9}$/;

/**
 * Resolves `USER[:GROUP]`, each a name or a number, from the files in `directory`. A uid without an entry has no
 * default group, because the node's would be root's. Throws an error with the remedy.
 */
export function findUser(text: string, directory = '/etc'): User {
  const [, user = '', group] = /^([^:]+)(?::([^:]+))?$/.exec(text) ?? [];
  if (user === '') throw new Error(`--user: "${printable(text)}" is not USER or USER:GROUP`);
  const [name, , listed_uid, listed_gid, , home] = findEntry(`${directory}/passwd`, user);
  const uid = ID.test(user) ? user : listed_uid;
  const gid = group === undefined ? listed_gid : groupId(`${directory}/group`, group);
  if (uid === undefined || gid === undefined || !ID.test(uid) || !ID.test(gid)) {
    const subject = uid === undefined || group === undefined ? 'passwd' : 'group';
    const missing = printable(subject === 'passwd' ? user : (group ?? ''));
    throw new Error(
      `--user: ${directory}/${subject} has no entry for ${missing}. Give numbers, as in 1000:1000`,
    );
  }
  const env = { HOME: home ?? '/', USER: name ?? uid, LOGNAME: name ?? uid };
  return { uid: Number(uid), gid: Number(gid), env };
}

function groupId(file: string, group: string): string | undefined {
  return ID.test(group) ? group : findEntry(file, group)[2];
}

/** Returns the fields of the line with this name or id, or none. */
function findEntry(file: string, key: string): readonly (string | undefined)[] {
  const entries = unlessInaccessible(() => readFileSync(file, 'utf8'), '')
    .split('\n')
    .map((line) => line.split(':'));
  return entries.find(([name, , id]) => (ID.test(key) ? id : name) === key) ?? [];
}
