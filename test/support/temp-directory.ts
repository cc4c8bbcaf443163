import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

/**
 * Creates an empty temporary directory for each test, or one for the whole suite, and returns a getter of its path.
 * Call it before declaring the hooks that use the directory. The directory is deleted after the suite's own hooks,
 * which can therefore stop the processes and remove the mounts that use it.
 */
export function useTempDirectory(scope: 'test' | 'suite' = 'test'): () => string {
  let directory: string | undefined;

  async function create(): Promise<void> {
    directory = await mkdtemp(join(tmpdir(), 'paxosd-test-'));
  }

  async function remove(): Promise<void> {
    if (directory !== undefined) await rm(directory, { recursive: true, force: true });
  }

  // Mocha runs hooks in the order of their declaration. A hook that is added when the suite starts runs last.
  before(function () {
    const suite = this.runnable().parent!;
    if (scope === 'test') suite.afterEach(remove);
    else suite.afterAll(remove);
  });
  if (scope === 'test') beforeEach(create);
  else before(create);

  return () => {
    if (directory === undefined) throw new Error('the temporary directory exists only in hooks and tests');
    return directory;
  };
}
