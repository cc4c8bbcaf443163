import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import type { formatChunk } from '../../../src/keep/common/log-entries.js';
import type { DirectoryService } from '../../../src/keep/replica/directory-service.js';
import type { Replica } from '../../../src/keep/replica/replica.js';
import type { SourcePatch } from '../../support/build-mutant.js';
import { PROJECT } from '../../support/project.js';
import type { Release } from '../../support/releases.js';

/** The code under test. */
export interface Subject {
  readonly Replica: typeof Replica;
  readonly DirectoryService: typeof DirectoryService;
  readonly formatChunk: typeof formatChunk;
  /** Release 0.4.0 has none. */
  readonly libc?: object;
}

const REPLICA_MODULES = ['keep/replica/replica', 'keep/replica/directory-service', 'keep/common/log-entries'];
const MODULES = [...REPLICA_MODULES, 'common/linux'];

/** Loads a release, the sources with a patch, or the current build. Only the first two need esbuild. */
export async function loadSubject(release?: Release, patch?: readonly SourcePatch[]): Promise<Subject> {
  if (patch !== undefined) return (await import('../../support/build-mutant.js')).buildMutant(MODULES, patch);
  if (release === undefined) return importBuild(PROJECT, MODULES);
  const { releaseDirectory } = await import('../../support/releases.js');
  return importBuild(await releaseDirectory(release), release === '0.4.0' ? REPLICA_MODULES : MODULES);
}

async function importBuild(project: string, modules: readonly string[]): Promise<Subject> {
  const urls = modules.map((name) => pathToFileURL(join(project, `dist/src/${name}.js`)).href);
  return Object.assign(
    {},
    ...(await Promise.all(urls.map((url) => import(url) as Promise<object>))),
  ) as Subject;
}
