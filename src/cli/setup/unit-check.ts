/**
 * Runs the node's checks (`checkMachine`) while the service that it will replace still runs.
 *
 * They run in a temporary copy of the node's unit, because no other process has its user, its variables and its
 * sandbox. The copy has another name, so one that an interruption leaves behind has no effect.
 */
import { rm, writeFile } from 'node:fs/promises';
import { readWholeText } from '../../common/file-io.js';
import { pathsFor } from '../derive/files.js';
import { privilegedCommand } from '../derive/preparation.js';
import { outputOf, startPreCommands, type UnitCommand } from '../derive/unit.js';
import { paragraph } from '../terminal/columns.js';
import { CommandFailure } from '../terminal/failure.js';
import { runCommand } from './system-command.js';

/** Removes everything from the copy that could affect the running service or the node's data. */
const CHECK_SETTINGS = [
  'Type=oneshot',
  'Restart=no',
  'WatchdogSec=0',
  'TimeoutStartSec=120',
  ...['ExecStartPre', 'ExecStart', 'ExecStartPost', 'ExecStop', 'ExecStopPost'].map((name) => `${name}=`),
  // systemd transfers the files of "paxosd init" to the user only while their directory belongs to root.
  'StateDirectory=',
  // The service has the same directories and the same user.
  'RuntimeDirectoryPreserve=yes',
  'RemoveIPC=no',
];

/** `node_unit` is the text of the node's unit with its drop-ins, and `start_pre` are its commands. */
export function checkUnitText(name: string, node_unit: string, start_pre: readonly UnitCommand[]): string {
  const { config, run_environment } = pathsFor(name);
  // The others are the service's own, which must not run beside it, or need the key, which may not exist yet.
  const needed = start_pre.filter(({ words }) =>
    words.some((word) => word === config || word.endsWith(run_environment)),
  );
  return [
    node_unit,
    '[Service]',
    ...CHECK_SETTINGS,
    `StandardOutput=append:${outputPath(name)}`,
    'StandardError=inherit',
    ...needed.map((command) => `ExecStartPre=${privilegedCommand(command)}`),
    `ExecStart=paxosd config check --machine ${config}\n`,
  ].join('\n');
}

function outputPath(name: string): string {
  return `/run/paxosd-check-${name}.log`;
}

export async function checkUnit(name: string): Promise<void> {
  const node = `paxosd@${name}.service`;
  const unit = `paxosd-check@${name}.service`;
  const path = `/run/systemd/system/${unit}`;
  await runCommand(['systemctl', 'daemon-reload']);
  const text = checkUnitText(name, await outputOf('systemctl', 'cat', node), await startPreCommands(node));
  try {
    await writeFile(outputPath(name), '', { mode: 0o600 });
    await writeFile(path, text);
    await runCommand(['systemctl', 'daemon-reload']);
    await runCommand(['systemctl', 'start', unit]).catch(async (error: unknown) => {
      throw await failureOf(name, unit, error);
    });
  } finally {
    for (const file of [path, outputPath(name)]) await rm(file, { force: true });
    // It fails if the unit has not.
    await outputOf('systemctl', 'reset-failed', unit).catch(() => undefined);
  }
}

/** If systemd could not start the command, as with a missing directory, only the journal has the cause. */
async function failureOf(name: string, unit: string, error: unknown): Promise<CommandFailure> {
  const journal = (): Promise<string> =>
    outputOf('journalctl', '--unit', unit, '--lines', '6', '--output', 'cat').catch(() => '');
  const output = (await readWholeText(outputPath(name))) || (await journal()) || String(error);
  const lines = output.split('\n').filter((line) => line !== '');
  const list = lines.map((line) => paragraph(line.replace(/^paxosd: /, ''), '  ')).join('');
  return new CommandFailure(`the node would not start in the unit paxosd@${name}:\n${list.trimEnd()}`);
}
