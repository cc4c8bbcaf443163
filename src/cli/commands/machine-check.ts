/**
 * The checks of a starting node that change nothing, and that can run beside the service which it will
 * replace. `paxosd setup` runs them in a copy of the node's unit, so they see its user and its sandbox.
 */
import { accessSync, constants } from 'node:fs';
import { dirname, resolve } from 'node:path';
import { levelFrom } from '../../common/log.js';
import { describeError, hasCode } from '../../common/errors.js';
import { pathExists } from '../../common/file-io.js';
import { OptionError } from '../../index.js';
import { IgnoreRules } from '../../keep/fs/ignore.js';
import { toBytePath } from '../../keep/fs/paths.js';
import { statePathOf } from '../../keep/fs/state-directory.js';
import { isDirectory, whyUnsupported } from '../../keep/program/paths/keep-paths.js';
import { Program } from '../../keep/program/process/supervisor.js';
import { resolveLinks } from '../../keep/sqlite/paths.js';
import { programSupervision } from '../arguments/keep-flags.js';
import { requireBindable } from './join.js';
import { ownAddress, withOwnFronts } from './own-address.js';
import type { StartFlags } from './start.js';

/** Rejects with the error that would stop the node. */
export async function checkMachine(flags: StartFlags): Promise<void> {
  levelFrom(process.env);
  const fault = (await programFault(flags)) ?? dataFault(flags);
  if (fault !== undefined) throw new OptionError(fault);
  const own = await ownAddress(flags);
  const { http, front = [] } = await withOwnFronts(flags);
  const addresses = [
    typeof own === 'string' ? undefined : own.listen,
    http,
    ...front.map(({ listen }) => listen),
  ];
  for (const address of addresses.filter((one) => one !== undefined)) {
    await requireBindable(address).catch((error: unknown) => {
      // The service may still have the port. The kernel reports a missing privilege first.
      if (!hasCode((error as Error).cause, 'EADDRINUSE')) throw error;
    });
  }
}

async function programFault(flags: StartFlags): Promise<string | undefined> {
  if (flags.run === undefined) return undefined;
  return new Program(flags.run, '', () => undefined, programSupervision(flags)).fault();
}

function dataFault({ keep: [directory] = [], keepIgnore = [] }: StartFlags): string | undefined {
  if (directory === undefined) return undefined;
  const path = resolve(directory);
  try {
    if (pathExists(path)) {
      accessSync(path, constants.R_OK | constants.X_OK);
      // The node stores its records beside the directory, or else inside it.
      const records = statePathOf(resolveLinks(path));
      accessSync(pathExists(records) ? records : dirname(records), constants.W_OK);
    }
  } catch (error) {
    return (
      `--keep: the node cannot write to ${path}: ${describeError(error)}. ` +
      'Name a directory that belongs to the user of the service'
    );
  }
  return whyDirectoryUnsupported(path, keepIgnore);
}

/** Returns why the node would refuse the file system or a mount point of a replicated directory. */
export function whyDirectoryUnsupported(keep: string, patterns: readonly string[]): string | undefined {
  const rules = new IgnoreRules(patterns);
  const isIgnored = (path: string): boolean =>
    rules.matches(toBytePath(path), () => isDirectory(`${keep}/${path}`));
  return whyUnsupported(resolveLinks(keep), isIgnored);
}
