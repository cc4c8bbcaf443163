import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect } from 'chai';
import { copySnapshot } from '../../../src/cluster/snapshots/snapshot-copy.js';
import { SnapshotTransfer } from '../../../src/cluster/snapshots/snapshot-transfer.js';
import { entry } from '../../../src/core/types/ids.js';
import { disk } from '../../../src/journal/storage.js';
import { readCredentials } from '../../../src/keys/credentials.js';
import { appPath } from '../../../src/snapshots/files.js';
import { Snapshots } from '../../../src/snapshots/snapshots.js';
import { BULK_BYTES } from '../../../src/snapshots/text.js';
import { TEST_TIMEOUT_MS, useClusters } from '../../support/cluster-hooks.js';
import { paxosd, PROJECT, runToEnd } from '../../support/process.js';
import { useTempDirectory } from '../../support/temp-directory.js';

const SAVING_APP = `'${process.execPath}' '${PROJECT}dist/test/support/saving-app.js'`;

/** Several chunks, of which the last is shorter. */
const STATE_BYTES = 3 * BULK_BYTES + 1_000;

describe('integration: snapshots as raw bytes', function () {
  this.timeout(TEST_TIMEOUT_MS);
  const cluster = useClusters();
  const directory = useTempDirectory();

  for (const has_key of [false, true]) {
    it(`resume within the file after a broken connection${has_key ? ', over TLS' : ''}`, async () => {
      const all = await cluster({ nodes: 1, app: SAVING_APP, flags: ['--app-on', 'all'] });
      const node = all.nodes[0]!;
      await all.client().request(`grow ${STATE_BYTES}`);
      // The stop saves a snapshot.
      await all.command('done', node.name);
      await node.process.over('the exit of the node');
      const [key, client_file] = [join(directory(), 'cluster.key'), join(directory(), 'tests.client')];
      if (has_key) {
        await runToEnd(paxosd('key', 'new', key));
        const { stdout } = await runToEnd(
          paxosd('key', 'client', 'tests', '--role', 'operate', '--key', key),
        );
        await writeFile(client_file, stdout, { mode: 0o600 });
      }
      await node.start(...(has_key ? ['--key', key] : []));

      const log = (): void => undefined;
      const snapshots = await Snapshots.open({
        storage: disk,
        directory: directory(),
        randomSuffix: String,
        log,
      });
      const transfer = new SnapshotTransfer(snapshots, log);
      const credentials = has_key ? await readCredentials(client_file) : undefined;
      const chunks: [offset: number, bytes: number][] = [];
      const copy = (breaks_at: number): Promise<void> =>
        copySnapshot({
          ...{ peer: node, name: node, members: node.name, least: entry(1), credentials },
          signal: new AbortController().signal,
          transfer: {
            partial: transfer.partial,
            take: (part) => {
              if (part.offset >= breaks_at) return Promise.reject(new Error('broken'));
              if (part.file === 'app') chunks.push([part.offset, part.bytes.length]);
              return transfer.take(part);
            },
          },
        });
      expect(await copy(2 * BULK_BYTES).catch(String)).to.equal('Error: broken');
      await copy(Infinity);

      const { name, app_file, app_bytes } = snapshots.newest!;
      const whole = [0, 1, 2].map((i) => [i * BULK_BYTES, BULK_BYTES]);
      expect(chunks).to.deep.equal([...whole, [3 * BULK_BYTES, app_bytes - 3 * BULK_BYTES], [app_bytes, 0]]);
      expect((await readFile(app_file)).equals(await readFile(appPath(node.directory, name)))).to.equal(true);
    });
  }

  it('are followed by a load whose progress is in the status', async () => {
    const all = await cluster({ nodes: 1, app: SAVING_APP, flags: ['--app-on', 'all'] });
    const node = all.nodes[0]!;
    await all.client().request('x');
    await node.process.logged('snapshot');
    expect((await node.status())?.snapshots).to.not.have.property('load_io_bytes');
    await node.kill();
    await writeFile(join(all.directory, 'wait-to-load'), '');
    await node.start();
    await node.until('the progress of the load', ({ snapshots }) => (snapshots?.load_io_bytes ?? 0) > 0);
    const { stdout } = await all.command('status', node.http_port);
    expect(stdout.replaceAll(/\s+/g, ' ')).to.match(
      /loading the application snapshot: 40 B, with .* read and written/,
    );
  });
});
