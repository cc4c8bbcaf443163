import { expect } from 'chai';
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { UploaderProcess } from '../../../src/server/backup/uploader-process.js';
import { eventually } from '../../support/process.js';
import { PROJECT } from '../../support/project.js';
import { FakeNode, MemoryStore } from './fake-node.js';

/** Half of `MAINTENANCE_MS`, so that periodic runs cannot upload two snapshots in a row within this time. */
const PROMPT_MS = 30_000;

describe('continuous backup: the uploader process', function () {
  this.timeout(3 * PROMPT_MS);
  let cleanUp: () => unknown;
  afterEach(() => cleanUp());

  it('exits if its node has died before its modules were loaded', async () => {
    const child = fork(`${PROJECT}dist/src/backup/continuous/main.js`, {
      execArgv: [],
      stdio: ['ignore', 'ignore', 'ignore', 'ipc'],
    });
    cleanUp = () => child.kill('SIGKILL');
    child.disconnect();
    expect(await once(child, 'exit')).to.deep.equal([0, null]);
  });

  it('uploads the snapshot of each new application version without waiting for the periodic run', async () => {
    const data_dir = mkdtempSync(join(tmpdir(), 'paxosd-uploader-'));
    const [url, node] = [join(data_dir, 'store'), new FakeNode(new MemoryStore(), data_dir)];
    mkdirSync(url);
    const settings = { url, data_dir, retain_ms: node.retain_ms, is_sync: true };
    let last: { readonly outcome?: string | undefined; readonly error: string } | undefined;
    const uploader = new UploaderProcess(settings, node, {
      onReport: (report) => (last = report),
      onExit: (error) => (last = { error }),
    });
    cleanUp = () => uploader.stop().then(() => rmSync(data_dir, { recursive: true }));
    const until = (description: string, part: RegExp, count: number): Promise<true> => {
      const keys = (): string[] => readdirSync(url, { recursive: true, encoding: 'utf8' });
      return eventually(
        description,
        () => keys().filter((key) => part.test(key)).length === count || undefined,
        {
          timeout_ms: PROMPT_MS,
          seen: () => last?.error,
        },
      );
    };
    uploader.upload();
    // An earlier snapshot would be uploaded as the start of the timeline.
    await until('the timeline', /timeline\.json$/, 1);
    for (const version of [1, 2]) {
      node.write('before');
      const { entry } = await node.save();
      node.write('after');
      node.activate(entry);
      uploader.upload();
      await until(`the snapshot of version ${version}`, /\/snapshots\/\d[^/]*$/, version);
    }
  });
});
