/**
 * Runs each client library in its usual hosts through a failover. Every request has the same value, so two
 * workers that shared a session would receive the same ticket.
 */
import { expect } from 'chai';
import { TEST_APP, useSharedCluster } from '../../../support/cluster-hooks.js';
import { freePorts, LOOPBACK } from '../../../support/cluster-ports.js';
import { runToEnd } from '../../../support/process.js';
import { PROJECT } from '../../../support/project.js';
import { itSlowUnless, itUnless, skipIf } from '../../../support/skipping.js';
import { useTempDirectory } from '../../../support/temp-directory.js';
import { PYTHON } from '../languages.js';
import { BUILD_TIMEOUT_MS } from '../native.js';
import { installPythonPackages, PYTHON_BIN } from './python-packages.js';
import { RunningHost } from './running-host.js';
import { HOSTS } from './table.js';

describe('the client libraries in their hosts', function () {
  this.timeout(BUILD_TIMEOUT_MS);
  const cluster = useSharedCluster(() => ({ nodes: 3, app: TEST_APP }));
  const directory = useTempDirectory();
  let running: RunningHost | undefined;

  afterEach(async () => {
    await running?.kill();
    running = undefined;
    await cluster().start();
  });

  /** The application numbers all values consecutively. */
  async function buyTicket(): Promise<number> {
    const client = cluster().client();
    const { value } = await client.request('ticket');
    client.close();
    return Number.parseInt(value, 10);
  }

  for (const host of HOSTS) {
    const declare = host.is_cheap === true ? itUnless : itSlowUnless;
    declare(host.missing)(`${host.name}: each purchase is executed exactly once`, async function () {
      const { packages = [] } = host;
      if (packages.length > 0) skipIf(this, installPythonPackages(packages));
      const [port] = await freePorts(1);
      const first = await buyTicket();
      running = new RunningHost(host, directory(), `${LOOPBACK}:${port}`, cluster().servers);
      await running.allBuyAbove(first);

      await (await cluster().leader()).kill();
      const middle = await buyTicket();
      await running.allBuyAbove(middle);
      await running.finish();

      const last = await buyTicket();
      const tickets = [first, middle, last, ...running.purchases.map(({ ticket }) => ticket)];
      const sold = Array.from({ length: last - first + 1 }, (_, i) => first + i);
      expect(tickets.sort((a, b) => a - b)).to.deep.equal(sold);
    });
  }

  itUnless(PYTHON.missing)('Python: names the remedy if gevent has not patched select', async function () {
    skipIf(this, installPythonPackages(['gevent']));
    const source = [
      'from gevent import monkey',
      'monkey.patch_all(select=False)',
      'from paxosd_client import Client',
      `Client("${cluster().servers}").query(0)`,
    ];
    const env = { PYTHONPATH: `${PROJECT}clients/python` };
    const { stderr } = await runToEnd([`${PYTHON_BIN}/python`, '-B', '-c', source.join('\n')], { env });
    expect(stderr).to.match(/DefiniteError: .* patch without select=False/);
  });
});
