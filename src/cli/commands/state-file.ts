/** `--state` of `paxosd backup` and `paxosd restore`, which writes an application's state to a file. */
import { dirname } from 'node:path';
import { Option, type Command } from 'commander';
import type { RecoverySource } from '../../backup/recovery-source.js';
import { exportState, type StateRequest } from '../../backup/state-export.js';
import { describeError } from '../../common/errors.js';
import type { Log } from '../../common/logging.js';
import { standardError } from '../../common/output.js';
import { OptionError, parseAppVersion } from '../../options/options.js';
import { NOT_COMPARED_REASON } from '../../snapshots/fingerprint/comparison.js';
import { entryNumber } from '../arguments/values.js';
import { CommandFailure } from '../terminal/failure.js';
import { print } from '../terminal/print.js';
import { withScratch } from './backup-source.js';
import { hasProgram, requireAbsent } from './restore-files.js';

export interface StateFlags {
  readonly state?: string;
  readonly app?: string;
  readonly appVersion?: string;
  readonly entry?: number;
}

/** Adds all flags but `--app`. `instead` completes the help, and `conflicts` has the keys of other flags. */
export function addStateFlags(command: Command, instead: string, conflicts: string[]): Command {
  const help = `write the state of --app to this new file, in the format of its save, ${instead}`;
  return command
    .addOption(new Option('--state <file>', help).conflicts(conflicts))
    .option(
      '--entry <entry>',
      'with --state: last entry that the state includes (default: the latest)',
      entryNumber,
    )
    .option(
      '--app-version <text>',
      'with --state: version label of --app, if the nodes have one',
      parseAppVersion,
    );
}

/** Undefined without `--state`. Throws if the flags are incomplete, or the file exists. */
export function stateRequest({
  state: file,
  app,
  appVersion: version,
  entry,
}: StateFlags): StateRequest | undefined {
  if (file === undefined) {
    if (entry !== undefined) throw new OptionError('--entry: requires --state');
    if (version !== undefined) throw new OptionError('--app-version: requires --state');
    return undefined;
  }
  if (app === undefined) {
    throw new OptionError(
      '--state: requires --app, because only the application can compute its state from the log',
    );
  }
  requireAbsent([file]);
  return { file, app, version, entry };
}

const MAX_ERROR_LINES = 50;

export async function writeState(backup: RecoverySource, request: StateRequest): Promise<void> {
  const { file } = request;
  if (hasProgram({ source: backup })) {
    throw new CommandFailure(
      '--state: this is the data of a --keep cluster. Use "paxosd restore --directory"',
    );
  }
  // A replay repeats the stack of every request that has failed, so the output is shown only to explain a failure.
  const errors: string[] = [];
  const log: Log = (_level, code, text, details) => {
    if (code !== 'app-output' || details?.['stream'] !== 'stderr') return;
    if (errors.push(text) > MAX_ERROR_LINES) errors.shift();
  };
  const { entry, is_unverified } = await withScratch(dirname(file), (scratch) =>
    exportState(backup, request, scratch, log),
  ).catch((error: unknown) => {
    for (const line of errors) standardError.write(`${line}\n`);
    throw new CommandFailure(`cannot write ${file}: ${describeError(error)}`);
  });
  if (is_unverified) print(`Two replays were not compared: ${NOT_COMPARED_REASON}.\n`);
  print(`${file} contains the state after entry ${entry.toLocaleString('en')}.\n`);
}
