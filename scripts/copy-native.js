/**
 * Copies the Linux binaries of koffi into `dist/native`. The release runs on both architectures, but npm
 * installs only the package for this machine, so this fetches the packages that the lock file names.
 */
import { execFileSync } from 'node:child_process';
import { hash } from 'node:crypto';
import { mkdirSync, mkdtempDisposableSync, readFileSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

const { packages } = JSON.parse(readFileSync('package-lock.json', 'utf8'));

/** `npm pack` would otherwise inherit `--dry-run` and `--json` from the command that started the build. */
const PACK = [
  'pack',
  '--prefer-offline',
  '--ignore-scripts',
  '--no-dry-run',
  '--no-json',
  '--loglevel=error',
];

/** Returns the verified archive of a package. */
function fetchArchive(name) {
  const { version, integrity } = packages[`node_modules/${name}`];
  using directory = mkdtempDisposableSync(join(tmpdir(), 'paxosd-native-'));
  const words = [...PACK, `--pack-destination=${directory.path}`, `${name}@${version}`];
  const file = execFileSync('npm', words, { encoding: 'utf8' }).trim();
  const archive = readFileSync(join(directory.path, file));
  if (`sha512-${hash('sha512', archive, 'base64')}` !== integrity) {
    throw new Error(`${name}@${version} does not match its checksum in package-lock.json`);
  }
  return archive;
}

function copyOut(archive, path, name) {
  const bytes = execFileSync('tar', ['-xzOf', '-', `package/${path}`], {
    input: archive,
    maxBuffer: Infinity,
  });
  writeFileSync(`dist/native/${name}`, bytes);
}

mkdirSync('dist/native', { recursive: true });
for (const arch of ['x64', 'arm64']) {
  const archive = fetchArchive(`@koromix/koffi-linux-${arch}`);
  for (const target of [`linux_${arch}`, `musl_${arch}`]) {
    copyOut(archive, `${target}/koffi.node`, `${target}.node`);
  }
}
copyOut(fetchArchive('koffi'), 'LICENSE.txt', 'LICENSE.txt');
