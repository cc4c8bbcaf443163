/**
 * Reads the file of `--run-environment`. It has the output of `env -0`, which needs no quoting, so a service
 * manager can evaluate the program's variables by its own rules.
 */
import { describeError } from '../../common/errors.js';
import { readLimitedFileSync } from '../../common/limited-file.js';
import { OptionError } from '../../index.js';

/** By default, Linux starts no program with a larger environment. */
const MAX_FILE_BYTES = 2 * 1024 * 1024;

/** No message quotes the file, because any value may be a secret. */
export function readRunEnvironment(path: string): Record<string, string> {
  const entries = textOf(path).split('\0');
  const is_complete = entries.pop() === '';
  if (!is_complete || entries.some((entry) => entry.indexOf('=') < 1)) {
    throw new OptionError(
      `--run-environment: ${path} is not a list of NAME=VALUE, each followed by a NUL byte. Create it with "env -0"`,
    );
  }
  const pairs = entries.map((entry) => {
    const end = entry.indexOf('=');
    return [entry.slice(0, end), entry.slice(end + 1)] as const;
  });
  return Object.fromEntries(pairs);
}

function textOf(path: string): string {
  try {
    return readLimitedFileSync(path, MAX_FILE_BYTES).toString();
  } catch (error) {
    throw new OptionError(
      `--run-environment: cannot read ${path}: ${describeError(error)}. If the node has a unit, start it with systemctl`,
    );
  }
}
