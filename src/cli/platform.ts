/** Versions of Node on which the whole program runs; package.json says the same to npm. */
const OLDEST = [
  { major: 20, minor: 19 },
  { major: 22, minor: 12 },
] as const;

/**
 * Why this program can't run here, if so, in one line. Imports nothing: on a platform that lacks something, loading
 * what needs it ends in a stack trace.
 */
export function checkPlatform(version = process.versions.node): string | undefined {
  const [major = 0, minor = 0] = version.split('.').map(Number);
  const [old, recent] = OLDEST;
  const is_old_enough = major === old.major && minor >= old.minor;
  const is_recent = major > recent.major || (major === recent.major && minor >= recent.minor);
  if (is_old_enough || is_recent) return undefined;
  return `needs Node ${old.major}.${old.minor} or a later 20, or ${recent.major}.${recent.minor} or later; this is ${version}`;
}
