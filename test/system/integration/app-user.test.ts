import { expect } from 'chai';
import { spawnSync } from 'node:child_process';
import { statSync } from 'node:fs';
import { join } from 'node:path';
import { makeKeyFile } from '../../../src/keys/key-file.js';
import { TEST_TIMEOUT_MS, useClusters } from '../../support/cluster-hooks.js';
import { PROJECT } from '../../support/process.js';
import { itUnless, lacks } from '../../support/skipping.js';

const AS_OTHER_USER = ['setpriv', '--reuid=65534', '--regid=65534', '--clear-groups'];
const APP = `${PROJECT}dist/test/support/deposits-app.js`;

describe('integration: an application that runs as another user', function () {
  this.timeout(TEST_TIMEOUT_MS);
  const cluster = useClusters();
  const [command = '', ...words] = AS_OTHER_USER;
  // The checkout or Node.js may be installed in root's home directory.
  const is_possible =
    process.getuid?.() === 0 && spawnSync(command, [...words, process.execPath, '--check', APP]).status === 0;

  itUnless(lacks('root, and a checkout that other users can read', is_possible))(
    'saves and loads snapshots without access to the files of the node (as root)',
    async () => {
      const all = await cluster({ nodes: 1, starting: [] });
      const [node] = all.nodes;
      const key = join(all.directory, 'cluster.key');
      await makeKeyFile(key);
      const start = async (): Promise<void> => {
        const umask = process.umask(0o077);
        const app = `${AS_OTHER_USER.join(' ')} '${process.execPath}' '${APP}' 9999 saves`;
        const open = ['--key', key, '--plain', 'all', '--anonymous', 'operate'];
        const saving = ['--snapshot-log-bytes', '1024', '--app-user', 'nobody', '--app', app];
        await node!.start(...open, ...saving).finally(() => process.umask(umask));
      };
      await start();
      const client = all.client();
      for (let i = 1; node!.process.log('journal-compacted').length === 0; i++) {
        expect(i, 'requests until log compaction').to.be.below(1_000);
        expect((await client.request('ann 1')).value).to.equal(`ann has ${i}`);
      }
      expect(statSync(join(node!.directory, 'app-files')).uid).to.equal(65_534);
      const { value } = await client.read('ann');
      await node!.kill();
      await start();
      expect((await client.read('ann')).value).to.equal(value);
    },
  );
});
