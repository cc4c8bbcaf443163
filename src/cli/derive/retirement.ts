/** Keeps a unit from starting again once a node has replaced it. */
import { lstatSync, readlinkSync } from 'node:fs';
import { commandLine } from '../terminal/shell.js';

export function localPath(id: string): string {
  return `/etc/systemd/system/${id}`;
}

/** Returns the file to which the unit's name in /etc links, as after `systemctl link`. A mask has none. */
export function linkOf(id: string): string | undefined {
  if (lstatSync(localPath(id), { throwIfNoEntry: false })?.isSymbolicLink() !== true) return undefined;
  const target = readlinkSync(localPath(id));
  return target === '/dev/null' ? undefined : target;
}

/**
 * A dependency or a package upgrade can start a disabled unit. A mask prevents that, but needs the name in
 * /etc, so a local unit can only be disabled. That also deletes the link of a linked unit. The same command
 * restores the link, so that no interruption separates the two.
 */
export function retirementCommand(id: string, is_local: boolean, link: string | undefined): string[] {
  if (link === undefined) return ['systemctl', is_local ? 'disable' : 'mask', id];
  const commands = [
    ['systemctl', 'disable', id],
    ['ln', '-sfT', link, localPath(id)],
    ['systemctl', 'daemon-reload'],
  ];
  return ['sh', '-c', commands.map(commandLine).join(' && ')];
}
