import { expect } from 'chai';
import { rejects } from 'node:assert/strict';
import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { connect } from 'node:tls';
import { createAgent, initialise, type Agent, type AgentOptions } from '../../../src/index.js';
import { authorityCertificate, nodeCertificate } from '../../../src/keys/certificate.js';
import { makeKeyFile } from '../../../src/keys/key-file.js';
import { newKey } from '../../keys/support.js';
import { freePorts } from '../../support/cluster-ports.js';
import { useTempDirectory } from '../../support/temp-directory.js';

describe("a node's TLS options", () => {
  const directory = useTempDirectory();
  let agent: Agent | undefined;

  beforeEach(async () => {
    const [port] = await freePorts(1);
    const self = { address: '127.0.0.1', port: String(port) };
    await initialise(join(directory(), 'node'), { self, agents: [self] });
    await makeKeyFile(join(directory(), 'cluster.key'));
  });
  afterEach(async () => {
    await agent?.stop();
  });

  const start = async (options: Partial<AgentOptions>): Promise<Agent> => {
    agent = createAgent({ data_dir: join(directory(), 'node'), ...options });
    await agent.start();
    return agent;
  };

  it("presents the custom certificate for its name, and the node's own certificate for other names", async () => {
    const company = newKey();
    const [key, tls_cert, tls_key] = ['cluster.key', 'db.pem', 'db.key'].map((name) =>
      join(directory(), name),
    );
    const given = nodeCertificate(company, ['db.example'], Date.now());
    await writeFile(tls_cert!, given.cert);
    await writeFile(tls_key!, given.key, { mode: 0o600 });
    const { address } = await start({
      key: key!,
      tls_cert: tls_cert!,
      tls_key: tls_key!,
      tls_names: ['lb.example'],
    });
    const names = async (servername: string): Promise<string | undefined> => {
      const host = { host: address.address, port: Number(address.port), servername };
      const socket = connect({ ...host, ca: authorityCertificate(company), rejectUnauthorized: false });
      await once(socket, 'secureConnect');
      const { subjectAltName } = socket.getPeerX509Certificate() ?? {};
      expect(socket.authorized, servername).to.equal(servername === 'db.example');
      socket.destroy();
      return subjectAltName;
    };
    expect(await names('db.example')).to.include('DNS:db.example');
    for (const other of ['paxosd', 'lb.example']) {
      expect(await names(other))
        .to.include('DNS:lb.example')
        .and.not.include('db.example');
    }
  });

  it('refuses to serve other machines without a key, on either port and on a stored address', async () => {
    const [port] = await freePorts(1);
    const everywhere = { address: '0.0.0.0', port: String(port) };
    const refusal =
      /0\.0\.0\.0:\d+ is reachable from other machines.*--key FILE.*--insecure.*Adding a key to a running cluster/;
    await rejects(start({ http: everywhere }), refusal);
    await rejects(start({ listen: everywhere }), refusal);
    await (await start({ listen: everywhere, insecure: true })).stop();
    await rejects(start({}), refusal);
    await start({ key: join(directory(), 'cluster.key') });
  });

  it('rejects incomplete or invalid options with the cause', async () => {
    const key = join(directory(), 'cluster.key');
    const refused: readonly (readonly [Partial<AgentOptions>, string])[] = [
      [{ tls_cert: 'x', tls_key: 'y' }, '--tls-cert: TLS requires a cluster key'],
      [{ tls_names: ['x'] }, '--tls-name: TLS requires a cluster key'],
      [{ key, tls_cert: 'x' }, 'a certificate needs its private key'],
      [{ key, tls_names: ['a b'] }, '--tls-name: "a b" is not a valid host name'],
      [
        { key, tls_cert: join(directory(), 'x.pem'), tls_key: key },
        `cannot read ${join(directory(), 'x.pem')}`,
      ],
      [{ app_user: 'nobody' }, '--app-user: requires --key'],
      [{ key, app_user: 'no-such-user-here' }, 'user "no-such-user-here" does not exist'],
    ];
    for (const [options, text] of refused) {
      const error: unknown = await start(options).catch((reason: unknown) => reason);
      expect(String(error), text).to.include(text);
    }
  });
});
