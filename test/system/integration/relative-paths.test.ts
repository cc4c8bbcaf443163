import { writeFile } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { expect } from 'chai';
import { itSlow } from '../../support/depth.js';
import { TEST_TIMEOUT_MS, useClusters } from '../../support/cluster-hooks.js';
import { eventually, paxosd, runToEnd } from '../../support/process.js';
import { urlOf } from '../../support/project.js';
import { backUp } from '../../support/restoring.js';

const COUNTER = `
import { readFileSync, writeFileSync } from 'node:fs';
import { runApp } from '${urlOf('dist/clients/typescript/app.js').href}';
process.chdir('/');
let count = 0;
const save = (path) => writeFileSync(path, String(count));
const load = (path) => { count = Number(readFileSync(path, 'utf8')); };
await runApp(() => String(++count), { state: { save, load } });
`;

describe('integration: an application that changes its working directory', function () {
  this.timeout(TEST_TIMEOUT_MS);
  const cluster = useClusters();

  itSlow('saves and loads snapshots although the node and rehearse are given relative paths', async () => {
    const app = 'node counter.mjs';
    const flags = ['--snapshot-log-bytes', '100000'];
    const all = await cluster({ nodes: 1, starting: [], app, flags, segment_bytes: 128 * 1024 });
    await writeFile(join(all.directory, 'counter.mjs'), COUNTER);
    const node = all.nodes[0]!;
    const relative = ['--data-dir', basename(node.directory)];
    await node.start(...relative);
    const client = all.client();
    let count = 0;
    await eventually('log compaction', async () => {
      count += (await Promise.all(Array.from({ length: 50 }, () => client.request('x'.repeat(1000))))).length;
      expect(node.process.stderr).to.not.include('ENOENT');
      return ((await node.status())?.snapshots?.log_from ?? 0) > 0 || undefined;
    });
    await node.process.end('SIGTERM');
    await node.start(...relative);
    expect((await client.request('x')).value).to.equal(String(count + 1));

    const backup = basename(await backUp(all, node));
    const command = paxosd('rehearse', backup, '--app', app, '--against', app);
    const { code, stderr } = await runToEnd(command, { cwd: all.directory, env: { TMPDIR: '.' } });
    expect(code, stderr).to.equal(0);
  });
});
