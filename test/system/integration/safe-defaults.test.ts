/** Ordinary mistakes that must not expose or mix up data under the default settings. */
import { chmodSync, mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import { initialise } from '../../../src/index.js';
import { TEST_TIMEOUT_MS, useClusters } from '../../support/cluster-hooks.js';
import { SEGMENT_BYTES } from '../../support/cluster.js';
import { paxosd, runToEnd } from '../../support/process.js';
import { addVoter, backUp, put } from '../../support/restoring.js';
import { itUnless, lacksRoot } from '../../support/skipping.js';

/** An address of the documentation range, on which nothing here listens. */
const REMOTE = '192.0.2.1:7001';

const WITHOUT_KEY = { env: { PAXOSD_KEY_FILE: undefined, PAXOSD_CLIENT: undefined } };

describe('integration: safe defaults', function () {
  this.timeout(TEST_TIMEOUT_MS);
  const cluster = useClusters();

  it('create no node for the network without a key or --insecure', async () => {
    const all = await cluster({ nodes: 1, app: 'kvapp' });
    await put(all, all.nodes, 'a');
    const backup = await backUp(all, all.nodes[0]!);
    for (const [i, words] of [['init'], ['init', '--bootstrap'], ['restore', backup]].entries()) {
      const command = paxosd(...words, '--listen', REMOTE, '--data-dir', join(all.directory, `new-${i}`));
      const refused = await runToEnd(command, WITHOUT_KEY);
      expect(refused.code, words[0]).to.equal(2);
      expect(refused.stderr).to.include(`${REMOTE} is reachable from other machines`);
      expect((await runToEnd([...command, '--insecure'], WITHOUT_KEY)).stdout).to.match(
        /start .* --insecure/,
      );
    }
    // The address is only in the data directory.
    const config = join(all.directory, 'node.yaml');
    writeFileSync(config, `data-dir: ${join(all.directory, 'new-0')}\n`);
    expect((await runToEnd(paxosd('config', 'check', config), WITHOUT_KEY)).stderr).to.include(REMOTE);
  });

  it('refuse the clients of an earlier cluster at the same address, on every member', async () => {
    const all = await cluster({ nodes: 1, app: 'kvapp' });
    const node = all.nodes[0]!;
    const nameAt = async (): Promise<unknown> => {
      const connection = await all.connect(await all.leader());
      return ((await connection.hello()) as { cluster?: string }).cluster;
    };
    const earlier = await nameAt();
    await node.kill();
    rmSync(node.directory, { recursive: true });
    const self = { address: node.address, port: node.port };
    await initialise(node.directory, { self, agents: [self], segment_bytes: SEGMENT_BYTES });
    await node.start();
    const name = await nameAt();
    expect(name).to.be.a('string').and.not.equal(earlier);

    const added = await addVoter(all, node);
    expect((await all.command('transfer-leader', added.name)).code).to.equal(0);
    await added.until('leadership', ({ role }) => role === 'leader');
    expect(await nameAt()).to.equal(name);
  });

  it("keep a command's arguments out of the log", async () => {
    const all = await cluster({ nodes: 1, app: 'sh -c "exit 1" secret-argument' });
    const { process: program } = all.nodes[0]!;
    await program.until('a restart', () => (program.stderr.match(/sh …/g)?.length ?? 0) > 1 || undefined);
    expect(program.stderr).to.not.include('secret-argument');
  });

  it('refuse secrets that every user can read', async () => {
    const { directory } = await cluster({ nodes: 0 });
    const settings =
      'backup-to: store\nbackup-key: backup.key\ncall: pay=https://pay.example/ --headers pay.headers';
    writeFileSync(join(directory, 'node.yaml'), `${settings}\napp: kvapp\n`);
    const secrets = ['backup.key', 'pay.headers', 's3.credentials'];
    for (const name of secrets) writeFileSync(join(directory, name), '');
    const check = (mode: number): ReturnType<typeof runToEnd> => {
      for (const name of secrets) chmodSync(join(directory, name), mode);
      const env = { PAXOSD_S3_CREDENTIALS_FILE: 's3.credentials' };
      return runToEnd(paxosd('config', 'check', 'node.yaml'), { cwd: directory, env });
    };
    const { stderr } = await check(0o644);
    for (const name of secrets) expect(stderr).to.include(`${name} is accessible to every user`);
    expect((await check(0o640)).code).to.equal(0);
  });

  itUnless(lacksRoot())("change the machine's cluster only if a script names it", async () => {
    const { directory, nodes } = await cluster({ nodes: 1 });
    const etc = join(directory, 'etc');
    mkdirSync(join(etc, 'paxosd'), { recursive: true });
    writeFileSync(join(etc, 'paxosd/shop.yaml'), `listen: ${nodes[0]!.name}\n`);
    // In its own network, the command finds no node on the default port.
    const script = 'ip link set lo up && mount --bind "$0" /etc && exec "$@"';
    const run = (...words: string[]): ReturnType<typeof runToEnd> =>
      runToEnd(['unshare', '--mount', '--net', 'sh', '-c', script, etc, ...paxosd(...words)], WITHOUT_KEY);
    for (const words of ['drill --yes', 'remove 1', 'skip 3', 'transfer-leader']) {
      const { code, stderr } = await run(...words.split(' '));
      expect(stderr, words).to.include('none is named').and.include('--config /etc/paxosd/shop.yaml');
      expect(code).to.equal(2);
    }
    expect((await run('members', '--timeout-ms', '200')).stderr).to.include('using /etc/paxosd/shop.yaml');
  });
});
