export interface VersionNameInputs {
  /** The version from `--app-version` or from the program's files; undefined if unknown. */
  readonly version: string | undefined;
  /** The name that release 0.3.0 gave the program, provided that its dependencies have not changed since. */
  readonly alias: string | undefined;
  /** The active version according to the log. */
  readonly active: string | undefined;
}

/** Releases up to 1.1.0 appended this to the name of a program whose responses had changed. Logs still have it. */
const CHANGED_SUFFIX = /\+changed\.\d+$/;

function baseVersion(version: string): string {
  return version.replace(CHANGED_SUFFIX, '');
}

/**
 * Returns the name under which a node runs its program (spec.md, "Application versions"). That is its own, unless
 * the log has an earlier release's name for the same program.
 */
export function versionName({ version, alias, active }: VersionNameInputs): string | undefined {
  if (version === undefined || active === undefined) return version;
  return [baseVersion(version), alias].includes(baseVersion(active)) ? active : version;
}
