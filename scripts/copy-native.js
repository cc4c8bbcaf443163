/**
 * Copies the Linux binaries of koffi into `dist/native`. The package itself has 28 MB of binaries for other
 * systems and an install script, so the release does not bundle it.
 */
import { copyFileSync, mkdirSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname } from 'node:path';

const koffi = dirname(createRequire(import.meta.url).resolve('koffi'));

mkdirSync('dist/native', { recursive: true });
for (const target of ['linux_x64', 'linux_arm64', 'musl_x64', 'musl_arm64']) {
  copyFileSync(`${koffi}/build/koffi/${target}/koffi.node`, `dist/native/${target}.node`);
}
copyFileSync(`${koffi}/LICENSE.txt`, 'dist/native/LICENSE.txt');
