/** The files that `config derive` generates: their paths, their comments and their creation. */
import { chmod, link, mkdir, open, rm } from 'node:fs/promises';
import { dirname } from 'node:path';
import { describeError } from '../../common/errors.js';
import { pathExists, writeFully } from '../../common/file-io.js';
import { disk } from '../../journal/storage.js';
import { CommandFailure } from '../terminal/failure.js';

const COMMENT_COLUMNS = 108;

export interface DerivedFile {
  readonly path: string;
  readonly mode: number;
  readonly text: string;
  /** The text without anything that could be a secret. */
  readonly shown: string;
}

type PathName =
  | 'config'
  | 'key'
  | 'backup_key'
  | 'environment'
  | 'variables'
  | 'run_environment'
  | 'override'
  | 'store_override'
  | 'update'
  | 'removal'
  | 'data';

/** The paths that belong to the unit `paxosd@NAME`. */
export function pathsFor(name: string): Record<PathName, string> {
  return {
    config: `/etc/paxosd/${name}.yaml`,
    key: `/etc/paxosd/${name}.key`,
    backup_key: `/etc/paxosd/${name}.backup.key`,
    // The node's variables, such as S3 credentials. Release 0.8.0 put those of the program there too.
    environment: `/etc/paxosd/${name}.env`,
    variables: `/etc/paxosd/${name}.program.env`,
    run_environment: `/run/paxosd-${name}.environment`,
    override: `/etc/systemd/system/paxosd@${name}.service.d/derived.conf`,
    // Its name sorts after derived.conf, which resets `ExecStartPre`.
    store_override: `/etc/systemd/system/paxosd@${name}.service.d/store.conf`,
    update: `/etc/paxosd/${name}.update`,
    removal: `/etc/paxosd/${name}.removal`,
    data: `/var/lib/paxosd-${name}`,
  };
}

/**
 * Wraps a comment. It may contain the names of the program's files, so no character may end or continue a
 * line.
 */
export function comment(text: string, bullet = ''): string {
  const lines: string[] = [];
  for (const word of text.replaceAll(/[\p{Cc}\u2028\u2029\\]/gu, '?').split(' ')) {
    const last = lines.at(-1);
    if (last === undefined) lines.push(`# ${bullet}${word}`);
    else if (last.length + word.length < COMMENT_COLUMNS) lines[lines.length - 1] = `${last} ${word}`;
    else lines.push(`# ${' '.repeat(bullet.length)}${word}`);
  }
  return lines.join('\n');
}

/** Formats settings below their evidence. */
export function section(evidence: string, ...settings: readonly string[]): string {
  return settings.length === 0 ? '' : `\n${comment(evidence)}\n${settings.join('\n')}\n`;
}

/**
 * Creates the files durably and never replaces one. After a failure, it removes those that it has created.
 * After a crash, each file is complete or absent.
 */
export async function createFiles(files: readonly DerivedFile[]): Promise<void> {
  const existing = files.map(({ path }) => path).filter((path) => pathExists(path));
  if (existing.length > 0) {
    throw new CommandFailure(
      `cannot write the configuration: found ${existing.join(', ')}. Nothing was changed. Omit --write to compare the settings`,
    );
  }
  const created: string[] = [];
  try {
    for (const { path, mode, text } of files) {
      // The modes are set explicitly, because root's umask could deny the node access.
      const new_directory = await mkdir(dirname(path), { recursive: true });
      if (new_directory !== undefined) await chmod(new_directory, 0o755);
      const temporary = `${path}.paxosd-new`;
      await rm(temporary, { force: true });
      const file = await open(temporary, 'wx', mode);
      created.push(temporary);
      try {
        await file.chmod(mode);
        await writeFully(file.fd, Buffer.from(text), 0);
        await file.sync();
      } finally {
        await file.close();
      }
      // Unlike a rename, this fails if the file exists.
      await link(temporary, path);
      created.push(path);
      await rm(temporary);
      await disk.syncDirectory(dirname(path));
    }
  } catch (error) {
    const removals = await Promise.allSettled(created.map((path) => rm(path, { force: true })));
    const left = created.filter((_, i) => removals[i]?.status === 'rejected');
    const remedy = left.length > 0 ? `Remove the incomplete ${left.join(', ')}` : 'Fix the cause';
    throw new CommandFailure(
      `cannot write the configuration: ${describeError(error)}. ${remedy}, and try again as root`,
    );
  }
}
