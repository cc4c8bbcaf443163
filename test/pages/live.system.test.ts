import { expect } from 'chai';
import { join } from 'node:path';
import type { Browser, BrowserContextOptions, Page } from 'playwright-core';
import type { ClusterView, KeptView } from '../../src/server/monitoring/cluster-view.js';
import { OVER_TLS } from '../../src/net/common/access.js';
import { itSlow } from '../support/depth.js';
import { describePages, setHidden, startBrowser } from '../support/browser.js';
import { Cluster, type TestNode } from '../support/cluster.js';
import { eventually } from '../support/process.js';

/** With a shorter timeout, the page reports the disk of a busy machine as slow. */
const LONG_TIMEOUT = ['--leader-timeout-ms', '1000'];

/** A phone in portrait orientation. */
const PHONE: BrowserContextOptions = { viewport: { width: 360, height: 740 }, colorScheme: 'dark' };

const KEPT: KeptView = {
  ...{ program: 'python3 notes/notes.py 8000', file: 'notes/data.db', bytes: 1_258_291, epoch: 2, starts: 1 },
  ...{
    ports: ['8090'],
    problem: null,
    unkept: ["notes/uploads isn't kept"],
    member: 2,
    since_ms: 180_000,
    held_back: { p50_ms: 1.1, p99_ms: 4 },
  },
};

/** Adds a replicated program to the `/cluster` responses that the page receives. */
async function mockProgram(page: Page, changes: Partial<KeptView>): Promise<void> {
  await page.unrouteAll();
  await page.route('**/cluster', async (route) => {
    const view = (await (await route.fetch()).json()) as ClusterView;
    await route.fulfill({ json: { ...view, kept: { ...KEPT, ...changes } } });
  });
}

describePages('pages: live', () => {
  let browser: Browser;
  let cluster: Cluster;
  const errors: string[] = [];
  const hosts = new Set<string>();

  before(async () => {
    [browser, cluster] = await Promise.all([
      startBrowser(),
      Cluster.started({ nodes: 3, app: 'kvapp', flags: [...LONG_TIMEOUT, '--http-requests'] }),
    ]);
  });

  after(async () => {
    await browser.close();
    await cluster.release();
  });

  /** Opens the node's status page in a new browser context. */
  async function open(node: TestNode, options: BrowserContextOptions = {}): Promise<Page> {
    const page = await browser.newPage(options);
    page.on('console', (line) => errors.push(line.text()));
    page.on('pageerror', ({ message }) => errors.push(message));
    page.on('request', (request) => hosts.add(new URL(request.url()).host));
    await page.goto(`http://${node.address}:${node.http_port}/`);
    return page;
  }

  const idOf = (node: TestNode): number =>
    1 + [...cluster.nodes].sort((a, b) => Number(a.port) - Number(b.port)).indexOf(node);

  it("shows all nodes and a failover on a follower's page, and keeps an event stream open across it", async () => {
    const { leader, followers } = await cluster.roles();
    const [node] = followers as [TestNode];
    const client = cluster.client();
    await client.request('{"op":"put","key":"a","value":"b"}');
    const page = await open(node);
    await page.getByText('3 of 3 voters are reachable: the cluster tolerates 1 failure.').waitFor();
    // A disk that is busy with other work is reported as a problem.
    await page.getByRole('heading', { level: 1, name: /^(Healthy|Serving, with)/ }).waitFor();
    await page.getByText('Every acknowledged write is on at least 2 of 3 nodes.').waitFor();
    const cards = page.getByRole('region', { name: 'Nodes' }).getByRole('listitem');
    expect(await cards.count()).to.equal(3);
    await cards
      .filter({ hasText: `Node ${idOf(leader)}` })
      .getByText('leader', { exact: true })
      .waitFor();

    const watch =
      'events = []; new EventSource("/kv/a").onmessage = ({ data }) => events.push(JSON.parse(data).value)';
    await page.evaluate(`${watch}; undefined`);
    const expectEvents = (values: string): Promise<true> =>
      eventually(`"${values}"`, async () =>
        (await page.evaluate('events.join()')) === values ? true : undefined,
      );
    await expectEvents('b');

    await leader.kill();
    const takeover = new RegExp(`^node \\d took over as leader from node ${idOf(leader)} after \\d+ ms$`);
    await page.getByText(takeover).waitFor();
    await client.request('{"op":"put","key":"a","value":"c"}');
    await expectEvents('b,c');
    await page.getByText(`Node ${idOf(leader)} at ${leader.name} is unreachable.`).waitFor();
    expect(await page.getByRole('button', { name: /^Copy: paxosd replace/ }).count()).to.equal(0);
    // The page may still show a report from before the new leader became ready.
    let title = '';
    await eventually(
      'the title of a cluster that serves requests',
      async () => /^Serving, with .* · paxosd$/.test((title = await page.title())) || undefined,
      { seen: () => title },
    );

    const plot = page.getByRole('slider', { name: 'Responses, by second' });
    await plot.focus();
    await page.keyboard.press('ArrowLeft');
    expect(await plot.getAttribute('aria-valuetext')).to.match(/^1 s ago: \S+ per second$/);

    await leader.start();
    await page.getByText('3 of 3 voters are reachable: the cluster tolerates 1 failure.').waitFor();
    expect([...hosts]).to.eql([`${node.address}:${node.http_port}`]);

    // A hidden page does not poll, so its title must give no verdict.
    await setHidden(page, true);
    await eventually('a neutral title', async () => (await page.title()) === 'paxosd' || undefined);
  });

  /** Opens a phone's page on a fixed view, in which one member was last seen 9 s ago, under a mock clock. */
  async function openFixedView(): Promise<Page> {
    const [node] = cluster.nodes as [TestNode];
    const url = `http://${node.address}:${node.http_port}/`;
    const page = await browser.newPage(PHONE);
    page.setDefaultTimeout(10_000);
    const view = (await (await page.request.get(`${url}cluster`)).json()) as ClusterView;
    const absent = { presence: 'silent', last_heard_ms_ago: 9_000, report: null };
    const members = view.members.map((member, i) => (i === 0 ? { ...member, ...absent } : member));
    const events = [{ kind: 'took-over', text: 'an event', ago_ms: 0 }];
    await page.clock.setFixedTime(0);
    await page.route('**/cluster', (route) => route.fulfill({ json: { ...view, members, events } }));
    await page.goto(url);
    await page.getByText('last seen 9 s ago').waitFor();
    return page;
  }

  it('shows the age of the last view, at full contrast, while its node does not respond', async () => {
    const page = await openFixedView();
    await page.route('**/cluster', (route) => route.abort());
    await page.getByRole('heading', { name: 'This node is not responding.' }).waitFor();
    await page.clock.setFixedTime(180_000);
    await page.getByText('Showing the state from 3 min ago.').waitFor();
    await page.getByText('last seen 3 min ago').waitFor();
    expect(await page.locator('.events li').innerText()).to.match(/^3 min ago/);
    expect(await page.locator('.view').innerText()).to.not.match(/\bnow$/m);
    expect(await page.evaluate(`getComputedStyle(document.querySelector('.view')).opacity`)).to.equal('1');
    expect(await page.evaluate('document.documentElement.scrollWidth')).to.equal(360);
    await page.unrouteAll();
    await page.reload();
    await page.locator('.view:not(.stale)').waitFor();
    await page.close();
  });

  it('gives no verdict after a tab was hidden, until its node has responded', async () => {
    const page = await openFixedView();
    await setHidden(page, true);
    await eventually('a neutral title', async () => (await page.title()) === 'paxosd' || undefined);
    // The request stays pending.
    await page.route('**/cluster', () => undefined);
    await page.clock.setFixedTime(180_000);
    await setHidden(page, false);
    await page.getByText('Showing the state from 3 min ago.').waitFor();
    expect(await page.getByRole('heading', { level: 1 }).innerText()).to.match(/^(Loading|This node is not)/);
    await page.close();
  });

  it('links to HTTPS if the node refuses a plain connection', async () => {
    const [node] = cluster.nodes as [TestNode];
    const address = `${node.address}:${node.http_port}`;
    const page = await browser.newPage();
    await page.route('**/cluster', (route) => route.fulfill({ status: 403, json: { error: OVER_TLS } }));
    await page.goto(`http://${address}/`);
    expect(await page.getByRole('link').first().getAttribute('href')).to.equal(`https://${address}/`);
    await page.getByText(`ssh -N -L 18001:${address} ${node.address}`).waitFor();
  });

  itSlow('fits a phone screen, and reports when its node stops responding', async () => {
    const { follower } = await cluster.roles();
    const page = await open(follower, PHONE);
    await page.getByRole('heading', { name: 'Nodes' }).waitFor();
    const spare = 'document.documentElement.scrollWidth - document.documentElement.clientWidth';
    expect(await page.evaluate(spare)).to.equal(0);
    await mockProgram(page, { member: 2 });
    await page.getByRole('heading', { name: 'Running on node 2 · for 3 min' }).waitFor();
    expect(await page.evaluate(spare)).to.equal(0);
    await mockProgram(page, { member: null, since_ms: null, held_back: null });
    await page.getByRole('heading', { name: 'The program is not running' }).waitFor();
    await page.unrouteAll();
    expect(errors).to.eql([]);
    await follower.kill();
    await page.getByRole('heading', { name: 'This node is not responding.' }).waitFor();
  });

  it('prompts for a token on a cluster with a key, and shows the command that creates one', async () => {
    const keyed = await Cluster.create({ nodes: 2, flags: LONG_TIMEOUT });
    try {
      const keys = join(keyed.directory, 'cluster.key');
      await keyed.command('key', 'new', keys);
      const { stdout: client } = await keyed.command(
        'key',
        'client',
        'watcher',
        '--role',
        'read',
        '--key',
        keys,
      );
      const [node] = keyed.nodes as [TestNode];
      await Promise.all(keyed.nodes.map((one) => one.start('--key', keys)));
      const page = await open(node);
      await page.getByText('paxosd key client watcher --role monitor').waitFor();
      const token = page.getByLabel('Token or contents of a credentials file');
      await token.fill('pxt1.read.nobody.0.0.0');
      await page.keyboard.press('Enter');
      await page.getByRole('alert').waitFor();
      await token.fill(client);
      await page.getByRole('button', { name: 'Show the cluster' }).click();
      await page.getByText('2 of 2 voters are reachable').waitFor();
      // The nodes authenticate to each other with the cluster key, so both report their status.
      await page.getByText('uptime').nth(1).waitFor();
    } finally {
      await keyed.release();
    }
  });
});
