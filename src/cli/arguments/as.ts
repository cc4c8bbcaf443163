import { Option, type Command } from 'commander';
import { CLIENT_VARIABLE } from '../../keys/credentials.js';
import { wholeNumber } from './values.js';

const MAX_TIMEOUT_MS = 3_600_000;

/** The path of the credentials file, which `readCredentials` reads. */
export interface AsFlag {
  readonly as?: string;
}

/** Adds `--as` to a command that connects to nodes. */
export function addAs(command: Command): Command {
  return command.option(
    '--as <file>',
    `credentials file, if the cluster has a key (default: $${CLIENT_VARIABLE})`,
  );
}

/** Creates the `--timeout-ms` option. */
export function timeoutFlag(help: string, default_ms: number): Option {
  return new Option('--timeout-ms <ms>', help).argParser(wholeNumber(1, MAX_TIMEOUT_MS)).default(default_ms);
}
