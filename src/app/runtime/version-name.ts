import { baseVersion, changedVersion } from '../../core/types/app-version.js';

export interface VersionNameInputs {
  /** The version from `--app-version` or from the program's files; undefined if unknown. */
  readonly version: string | undefined;
  /** The name that release 0.3.0 gave the program, provided that its dependencies have not changed since. */
  readonly alias: string | undefined;
  /** The active version according to the log. */
  readonly active: string | undefined;
  /** The active version whose responses the program did not reproduce, if any. */
  readonly diverged_from: string | undefined;
}

/**
 * Returns the name under which a node runs its program (spec.md, "Application versions"). A program with the
 * name of the active version is assumed to be that version until it diverges. From then on it is the
 * successor of that version, under the same name on every node.
 */
export function versionName({
  version,
  alias,
  active,
  diverged_from,
}: VersionNameInputs): string | undefined {
  if (version === undefined || active === undefined) return version;
  if (![baseVersion(version), alias].includes(baseVersion(active))) return version;
  return diverged_from === active ? changedVersion(active) : active;
}
