/** Inspects the files that a unit names in `EnvironmentFile`. */
import { statSync } from 'node:fs';
import { dirname } from 'node:path';
import { readWholeText } from '../../common/file-io.js';
import { isAccessible } from '../../common/path-errors.js';
import { parseEnvironmentFile } from '../../process/environment-file.js';
import { nameOf } from './running-process.js';
import { outputOf, type FileFacts, type Properties } from './unit.js';

const READ = 0o4;
const WRITE = 0o2;

export function hasWildcard(path: string): boolean {
  return /[*?[]/.test(path);
}

/** Returns the existing files that a value of `EnvironmentFile` names. */
export async function filesMatching(setting: string): Promise<string[]> {
  const pattern = setting.replace(/^-/, '');
  const paths = hasWildcard(pattern)
    ? (await outputOf('sh', '-c', String.raw`IFS=; printf '%s\0' $0`, pattern)).split('\0')
    : [pattern];
  return paths.filter((path) => isAccessible(path) && statSync(path).isFile());
}

export async function factsOf(setting: string, unit: Properties): Promise<FileFacts> {
  const files = await filesMatching(setting);
  const texts = await Promise.all(files.map((file) => readWholeText(file).catch(() => '')));
  let nearest = files[0] ?? setting.replace(/^-/, '');
  while (!isAccessible(nearest)) nearest = dirname(nearest);
  const permissions = await permissionsOf(nearest, unit);
  return {
    is_readable: files.length === 0 || (permissions & READ) !== 0,
    is_writable: (permissions & WRITE) !== 0,
    names: texts.flatMap((text) => Object.keys(parseEnvironmentFile(text))),
  };
}

/** Returns the bits of a file's mode that apply to the unit's user. An owner can grant itself all of them. */
async function permissionsOf(path: string, unit: Properties): Promise<number> {
  const { User, Group = '', SupplementaryGroups = '' } = unit;
  const user = User || 'root';
  const { uid, gid, mode } = statSync(path);
  if (['root', '0', `${uid}`, await nameOf('passwd', `${uid}`)].includes(user)) return READ | WRITE;
  const own_groups = await outputOf('id', '-G', '--', user).catch(() => '');
  const groups = `${own_groups} ${Group} ${SupplementaryGroups}`.split(/\s+/);
  const is_member = groups.includes(`${gid}`) || groups.includes(await nameOf('group', `${gid}`));
  return is_member ? mode >> 3 : mode;
}
