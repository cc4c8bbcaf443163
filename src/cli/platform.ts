/** Minimum Node.js versions. Keep in sync with `engines` in package.json. */
const OLDEST = [
  { major: 20, minor: 19 },
  { major: 22, minor: 12 },
] as const;

/**
 * Returns an error message if this Node.js version is unsupported. The module has no imports, because an
 * import could crash on such a version.
 */
export function checkPlatform(version = process.versions.node): string | undefined {
  const [major = 0, minor = 0] = version.split('.').map(Number);
  const [old, recent] = OLDEST;
  const is_old_enough = major === old.major && minor >= old.minor;
  const is_recent = major > recent.major || (major === recent.major && minor >= recent.minor);
  if (is_old_enough || is_recent) return undefined;
  return `requires Node ${old.major}.${old.minor} or a later 20.x, or ${recent.major}.${recent.minor} or later; found ${version}`;
}
