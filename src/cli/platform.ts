/** The oldest supported line of Node.js. Keep in sync with `engines` in package.json. */
const OLDEST_MAJOR = 26;

/**
 * Returns an error message if this Node.js version is unsupported. The module has no imports, because an
 * import could crash on such a version.
 */
export function checkPlatform(version = process.versions.node): string | undefined {
  if (Number.parseInt(version, 10) >= OLDEST_MAJOR) return undefined;
  return `requires Node.js ${OLDEST_MAJOR} or later, and this is ${version}. Upgrade Node.js, or install the .deb or the .tar.gz, which include it`;
}
