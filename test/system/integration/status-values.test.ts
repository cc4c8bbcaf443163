import { expect } from 'chai';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { TEST_TIMEOUT_MS, useClusters } from '../../support/cluster-hooks.js';
import { firstGroup } from '../../support/patterns.js';
import { eventually, PROJECT } from '../../support/process.js';

/** Responds with its argument and the request. */
const APP = `import { writeFileSync } from 'node:fs';
import { runApp } from '${PROJECT}dist/clients/typescript/app.js';
const state = { save: (path) => writeFileSync(path, 'x'), load() {} };
await runApp((value) => process.argv[2] + ' ' + value, { state });`;

describe('integration: requests and responses in the status', function () {
  this.timeout(2 * TEST_TIMEOUT_MS);
  const cluster = useClusters();

  it('are shown only to the roles that may read the log', async () => {
    const all = await cluster({ nodes: 3, starting: [], flags: ['--http-requests'] });
    const [key, app] = [join(all.directory, 'roles.key'), join(all.directory, 'app.mjs')];
    await writeFile(app, APP);
    await all.command('key', 'new', key);
    const tokens = new Map<string, string>();
    for (const role of ['monitor', 'write', 'app']) {
      const { stdout } = await all.command('key', 'client', role, '--role', role, '--key', key);
      await writeFile(join(all.directory, role), stdout, { mode: 0o600 });
      tokens.set(role, firstGroup(/^token (\S+)/m, stdout));
    }
    for (const [i, node] of all.nodes.entries()) {
      const version = i < 2 ? 'one' : 'two';
      if (i === 2) await eventually('a response', () => fetchAs('write', 0, '/requests', 'first'));
      await node.start('--key', key, '--app', `node ${app} ${version}`, '--app-version', version);
    }

    async function fetchAs(role: string, node: number, path: string, body?: string) {
      const { address, http_port } = all.nodes[node]!;
      const headers = { authorization: `Bearer ${tokens.get(role)}`, connection: 'close' };
      const request = { headers, ...(body !== undefined && { method: 'POST', body }) };
      const response = await fetch(`http://${address}:${http_port}${path}`, request);
      const text = await response.text();
      return response.ok ? text : undefined;
    }

    async function viewsOf(role: string): Promise<string[]> {
      const members = await all.command('members', all.nodes[0]!.name, '--as', join(all.directory, role));
      const pages = [0, 2].flatMap((node) =>
        ['/status', '/cluster'].map((path) => fetchAs(role, node, path)),
      );
      return [members.stdout, ...(await Promise.all(pages)).map(String)];
    }

    await eventually('the difference', async () => {
      await fetchAs('write', 0, '/requests', 'card-4111');
      return (await viewsOf('app')).every((text) => /two (first|card-4111)/.test(text)) || undefined;
    });
    for (const text of [...(await viewsOf('monitor')), ...(await viewsOf('write'))]) {
      expect(text).to.include('the first difference is at entry');
      expect(text).to.not.match(/card-4111|(one|two|:) first|"asked":"/);
    }
  });
});
