import { createReadStream } from 'node:fs';
import { isatty } from 'node:tty';
import { describeError } from '../../common/errors.js';
import { readLimitedStream } from '../../common/limited-file.js';
import { decodeTextFile } from '../../common/text-file.js';
import { OptionError } from '../../index.js';

/** Several times the limits of the files that an export contains. */
const MAX_IMPORT_BYTES = 16 * 1024 * 1024;

/** Reads the file of `paxosd setup --import`, or standard input for `-`. */
export async function readImport(file: string): Promise<string> {
  if (file === '-' && isatty(0)) {
    throw new OptionError(
      '--import: standard input is a terminal. Pipe the output of --export into this command',
    );
  }
  const input = file === '-' ? process.stdin : createReadStream(file);
  const bytes = await readLimitedStream(input, MAX_IMPORT_BYTES).catch((error: unknown) => {
    throw new OptionError(`--import: cannot read ${file}: ${describeError(error)}`);
  });
  return decodeTextFile(bytes, (fault) => new OptionError(`--import: the input ${fault}`));
}
