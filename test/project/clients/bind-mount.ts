import { spawnSync } from 'node:child_process';
import type { Language } from './languages.js';

/** Bind-mounts a file over a path in a private mount namespace, then runs the command. */
const SCRIPT = 'mount --make-rprivate / && mount --bind "$0" "$1" && shift && exec "$@"';

/** Wraps `command` so that it sees the file `own` at `path`. */
function withBindMount(own: string, path: string, command: readonly string[]): [string, ...string[]] {
  return ['unshare', '-m', 'sh', '-c', SCRIPT, own, path, ...command];
}

/** Wraps a language so that its programs see the file `own` at `path`. Requires root on Linux. */
export function languageWithBindMount(own: string, path: string, language: Language): Language {
  const [command, ...args] = withBindMount(own, path, ['true']);
  const is_possible = spawnSync(command, args).status === 0;
  return {
    ...language,
    missing: language.missing ?? (is_possible ? undefined : 'mount namespaces are unavailable'),
    command: (program) => withBindMount(own, path, language.command(program)),
  };
}
