import { chmodSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import type { Client } from '../../../clients/typescript/index.js';
import { codeBlocks, readText } from '../docs/markdown.js';
import { preloadEnvironment } from '../../system/faults/support/preload-environment.js';
import { EVERY, itSlow } from '../../support/depth.js';
import { TEST_TIMEOUT_MS, useClusters } from '../../support/cluster-hooks.js';
import type { Cluster } from '../../support/cluster.js';
import { itWith } from '../../support/it-with.js';
import { eventually, PROJECT } from '../../support/process.js';
import { useRuns, type AppRun } from './app-run.js';

const PAGES = ['docs/guides/applications.md', 'examples/lock/README.md'].map(readText).join('\n');

/** Returns the code block of the pages that contains `part`. */
function programWith(fence: string, part: string): string {
  return (
    codeBlocks(PAGES, fence).find((program) => program.includes(part)) ??
    expect.fail(`no code block contains ${part}`)
  );
}

const MAIL_AT_THREE = readText('test/support/listings/mail_at_three.py');

const MINUTE_MS = 60_000;

describe('examples: applications that use log time (docs/guides/applications.md)', function () {
  this.timeout(TEST_TIMEOUT_MS);
  const directory = mkdtempSync(join(tmpdir(), 'paxosd-time-'));
  after(() => rmSync(directory, { recursive: true }));

  const startApp = useRuns();
  const startProgram = (program: string): Promise<AppRun> => {
    const file = join(directory, 'program');
    writeFileSync(file, program);
    chmodSync(file, 0o755);
    return program.startsWith('#!') ? startApp(file) : startApp('python3', file);
  };

  const locks = { python3: programWith('python', 'del holders'), jq: programWith('bash', 'jq -cn') };
  for (const [tool, program] of Object.entries(locks)) {
    itWith(tool)('a lock expires ten seconds after its last renewal', async () => {
      const app = await startProgram(program);
      for (const incomplete of ['backup', '']) {
        expect(await app.handle(incomplete)).to.match(/^(usage|nobody)/);
      }
      expect(await app.read('backup')).to.equal('nobody');
      expect(await app.handle('backup ann')).to.match(/^ann/);
      expect(await app.handle('backup bob')).to.match(/^ann/);
      await app.pass(9_000);
      expect(await app.handle('backup ann')).to.match(/^ann/);
      await app.pass(9_999);
      expect(await app.read('backup')).to.equal('ann');
      await app.pass(1);
      expect(await app.read('backup')).to.equal('nobody');
      expect(await app.handle('backup bob')).to.match(/^bob/);
    });
  }

  itWith('python3')("a mail is sent once, at three o'clock", async () => {
    const app = await startProgram(MAIL_AT_THREE);
    expect(await app.handle('look at the backup')).to.equal('at three');
    await app.pass(180 * MINUTE_MS - 1);
    expect(app.calls).to.deep.equal([]);
    await app.pass(1);
    const mail = 'To: ann@example.com\nSubject: It is three\n\nlook at the backup';
    expect(app.calls).to.deep.equal([['mail', mail]]);
    await app.called('done');
    await app.pass(24 * 60 * MINUTE_MS);
    expect(app.calls).to.deep.equal([]);
  });

  itWith('python3')('an order is paid, declined, or refunded after 15 minutes', async () => {
    const app = await startProgram(programWith('python', '"refund"'));
    for (const order of ['16', '17', '18', '16']) {
      expect(await app.handle(`pay ${order}`)).to.equal('being paid');
    }
    await app.called('done', 'ch_1');
    await app.called('refused');
    await app.pass(15 * MINUTE_MS - 1);
    expect(await app.read('18')).to.equal('being paid');
    await app.pass(1);
    expect(await app.handle('19')).to.equal('usage: pay ORDER');
    const states = await Promise.all(['16', '17', '18', '19'].map((order) => app.read(order)));
    expect(states).to.deep.equal(['paid', 'declined', 'given up', 'no such order']);
    expect(app.calls).to.deep.equal([['refund', '18']]);
  });

  describe('across a leader failure', () => {
    const cluster = useClusters();
    const ahead = join(directory, 'ahead');

    /** Starts three nodes with adjustable clocks. Each call writes its value to a file named after its key. */
    async function start(program: string, names: readonly string[] = []): Promise<Cluster> {
      writeFileSync(ahead, '0');
      writeFileSync(join(directory, 'program.py'), program);
      const note = `cat >$0-$PAXOS_CALL; ! grep -qx fails $0-$PAXOS_CALL`;
      const calls = names.flatMap((name) => ['--call', `${name}=sh -c '${note}' ${join(directory, name)}`]);
      const env = {
        ...preloadEnvironment({ FAULT_AHEAD: ahead }),
        PYTHONPATH: `${directory}:${PROJECT}clients/python`,
      };
      // No file determines the application version, so only the calls need a cluster id.
      const app = program.startsWith('#!') ? `bash ${directory}/program.py` : 'python3 -B -m program';
      return cluster({ nodes: 3, app, env, flags: ['--app-on', 'all', ...calls] });
    }

    /** The values of the calls with this name, one per key. */
    const called = (name: string): string[] =>
      readdirSync(directory)
        .filter((file) => new RegExp(`^${name}-[0-9a-f]{32}\\.`).test(file))
        .map((file) => readFileSync(join(directory, file), 'utf8'))
        .filter((value) => value !== ''); // An empty file is still being written.

    /** Polls a read until it returns `expected`. Each read makes the node check its clock. */
    const until = (client: Client, query: string, expected: string): Promise<true> =>
      eventually(`${query}: ${expected}`, async () =>
        (await client.read(query)).value === expected ? true : undefined,
      );

    const expectLockSurvivesFailover = async (program: string): Promise<void> => {
      const all = await start(program);
      const client = all.client();
      const began_ms = performance.now();
      const { value: held } = await client.request('backup ann');
      await (await all.leader()).kill();
      const { value: still_held } = await client.request('backup ann');
      // On a slower machine, the lock has expired in the meantime.
      if (performance.now() - began_ms < 10_000) expect(still_held).to.equal(held);
      writeFileSync(ahead, '10000');
      await until(client, 'backup', 'nobody');
      expect((await client.request('backup bob')).value).to.match(/^bob/);
    };

    it('a lock is retained and then expires', () => expectLockSurvivesFailover(locks.python3));

    if (EVERY) {
      itWith('jq')('a lock is retained and then expires in an application without an SDK', () =>
        expectLockSurvivesFailover(locks.jq),
      );
    }

    itSlow("a mail is sent once a day, at three o'clock", async () => {
      const all = await start(MAIL_AT_THREE, ['mail']);
      const client = all.client();
      await client.request('look at the backup');
      await (await all.leader()).kill();
      for (const days of [1, 2, 3]) {
        writeFileSync(ahead, String(days * 24 * 60 * MINUTE_MS));
        await eventually(`mail ${days}`, async () => {
          await client.query(0);
          return called('mail').length === days ? true : undefined;
        });
        await client.request(`day ${days}`);
      }
      const mails = called('mail').map((mail) => mail.split('\n').at(-1));
      expect(mails.sort()).to.deep.equal(['day 1', 'day 2', 'look at the backup']);
    });

    itSlow('an order is paid, or refunded after 15 minutes', async () => {
      const all = await start(programWith('python', '"refund"'), ['pay', 'refund']);
      const client = all.client();
      expect((await client.request('pay fails')).value).to.equal('being paid');
      await eventually('a first try', () => (called('pay').length > 0 ? true : undefined));
      await (await all.leader()).kill();
      await client.request('pay 17');
      await until(client, '17', 'paid');
      expect((await client.read('fails')).value).to.equal('being paid');
      writeFileSync(ahead, String(15 * MINUTE_MS));
      await until(client, 'fails', 'given up');
      await eventually('the refund', () => (called('refund').length > 0 ? true : undefined));
      expect([called('refund'), called('pay').sort()]).to.deep.equal([['fails'], ['17', 'fails']]);
    });
  });
});
