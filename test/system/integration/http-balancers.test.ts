/** Runs the balancer settings of docs/guides/http.md. */
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { expect } from 'chai';
import { codeBlocks, readText } from '../../project/docs/markdown.js';
import { TEST_TIMEOUT_MS, useClusters } from '../../support/cluster-hooks.js';
import { freePorts, LOOPBACK } from '../../support/cluster-ports.js';
import type { Cluster } from '../../support/cluster.js';
import { authorizationHeader } from '../../support/keyed.js';
import { substitute } from '../../support/patterns.js';
import { eventually } from '../../support/process.js';
import { itUnless, lacksPrograms } from '../../support/skipping.js';

const NGINX_PATHS = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map(
  (name) => `${name}_temp_path tmp;`,
);

/** Each writes its configuration file, and returns a command that runs in one process. */
const BALANCERS: Record<string, (directory: string, settings: string) => string[]> = {
  nginx(directory, settings) {
    const http = `http { access_log off; ${NGINX_PATHS.join(' ')} ${settings} }`;
    writeFileSync(
      join(directory, 'nginx.conf'),
      `daemon off; master_process off; pid pid; events {} ${http}`,
    );
    return ['nginx', '-p', directory, '-c', 'nginx.conf', '-e', 'stderr'];
  },
  haproxy(directory, settings) {
    writeFileSync(join(directory, 'haproxy.cfg'), settings);
    return ['haproxy', '-db', '-f', join(directory, 'haproxy.cfg')];
  },
};

/** Starts a balancer in front of three local ports, and returns its URL. */
async function startBalancer(
  all: Cluster,
  name: string,
  ports: readonly (string | number)[],
): Promise<string> {
  const [port] = await freePorts(1);
  const settings = substitute(
    codeBlocks(readText('docs/guides/http.md'), name)[0]!,
    [/:?8080/, `${LOOPBACK}:${port}`],
    ...ports.map((one, i) => [`10.0.0.${i + 1}:8001`, `${LOOPBACK}:${one}`] as const),
  );
  all.run(name, BALANCERS[name]!(all.directory, settings));
  const url = `http://${LOOPBACK}:${port}`;
  await eventually('the balancer', () =>
    fetch(`${url}/readyz`).then(
      ({ ok }) => ok || undefined,
      () => undefined,
    ),
  );
  return url;
}

describe("integration: the guide's load balancers", function () {
  this.timeout(TEST_TIMEOUT_MS);
  const cluster = useClusters();
  const stubs: Server[] = [];
  afterEach(() => {
    for (const stub of stubs.splice(0)) stub.close();
  });

  for (const name of Object.keys(BALANCERS)) {
    itUnless(lacksPrograms(name))(`${name} passes writes and reads to a node`, async () => {
      const all = await cluster({ nodes: 1, app: 'kvapp', flags: ['--http-requests'] });
      const node = all.nodes[0]!;
      await node.until('readiness', ({ ready }) => ready);
      const url = await startBalancer(all, name, [node.http_port, node.http_port, node.http_port]);
      const headers = { accept: 'text/plain', ...authorizationHeader() };
      for (const body of ['a', 'b', 'c']) {
        expect((await fetch(`${url}/kv/key`, { method: 'PUT', body, headers })).status).to.equal(200);
        expect(await (await fetch(`${url}/kv/key`, { headers })).text()).to.equal(body);
      }
    });

    itUnless(lacksPrograms(name))(`${name} does not repeat a write at a node that dies`, async () => {
      let writes = 0;
      for (let i = 0; i < 3; i++) {
        const stub = createServer(({ method, socket }, response) => {
          if (method !== 'PUT') return void response.end();
          writes++;
          socket.destroy();
        });
        stubs.push(stub);
        await once(stub.listen(0, LOOPBACK), 'listening');
      }
      const ports = stubs.map((stub) => (stub.address() as AddressInfo).port);
      const url = await startBalancer(await cluster({ nodes: 0 }), name, ports);
      // HAProxy reports a failure on a reused connection by closing the client's.
      const response = await fetch(`${url}/kv/key`, { method: 'PUT', body: 'v' }).catch(() => undefined);
      expect([response?.ok ?? false, writes]).to.eql([false, 1]);
    });
  }
});
