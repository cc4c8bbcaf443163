import { expect } from 'chai';
import { succeed } from '../../support/restoring.js';
import { chmod, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { ExecutedError } from '../../../clients/typescript/index.js';
import { TEST_APP, TEST_TIMEOUT_MS, useClusters, useSharedCluster } from '../../support/cluster-hooks.js';
import type { Cluster, TestNode } from '../../support/cluster.js';
import { eventually, PROJECT } from '../../support/process.js';
import { errorCode } from '../../support/process-wire.js';
import { itSlow } from '../../support/depth.js';

/** The pid of the application that runs at `node`, once it is connected. */
async function appPid(node: TestNode): Promise<number> {
  const { app } = await node.until('a connected application', (status) => status.app.state === 'connected');
  return 'pid' in app ? (app.pid ?? 0) : 0;
}

describe('integration: applications that fail', function () {
  this.timeout(TEST_TIMEOUT_MS);

  describe('in a shared cluster', () => {
    const cluster = useSharedCluster(() => ({
      nodes: 3,
      app: TEST_APP,
      flags: ['--request-timeout-ms', '1500'],
    }));
    const request = async (value: string): Promise<string> => (await cluster().client().request(value)).value;
    const loggedMessage = async (code: string): Promise<string> =>
      (await (await cluster().leader()).process.logged(code)).msg;

    it('row 62: an application that exits with any code is restarted, and the client receives its response', async () => {
      const { leader } = await cluster().roles();
      const place = Number((await request('count')).split(':')[0]);
      for (const code of [0, 3]) {
        const once = join(cluster().directory, `exited-${code}`);
        expect(await request(`exit ${code} ${once}`)).to.equal('survived');
      }
      expect(leader.process.log('app-exited').map(({ msg }) => msg)).to.satisfy((texts: string[]) =>
        [0, 3].every((code) => texts.some((text) => text.includes(`exited with code ${code}`))),
      );
      expect(await request('count')).to.equal(`${place + 1}:count`);
      expect((await cluster().leader()).name).to.equal(leader.name);
    });

    it('row 62: a hung application causes a timeout error and a step-down, and a later retry succeeds', async () => {
      const { raw, id, leader } = await cluster().session();
      const release = join(cluster().directory, 'hung');
      raw.request(1, `wait ${release}`);
      expect(errorCode(await raw.next())).to.equal('timeout');
      expect((await leader.process.logged('app-hanging')).msg).to.contain('for 1500 ms');
      // Check the log, because the node may be re-elected if the others are too busy.
      expect((await leader.process.logged('abdicated')).msg).to.contain('application');
      await writeFile(release, '');
      // A retry also times out or is redirected if the new leader's application starts slowly.
      const response = await eventually('a retry that has a response', async () => {
        const { raw: again } = await cluster().session(id);
        const next = await again.request(1, `wait ${release}`).next();
        return next.value === undefined ? undefined : next;
      });
      expect(response.value).to.match(/^waited/);
    });

    it('row 62: malformed, duplicate, unsolicited and out-of-order responses are logged, and the node keeps serving', async () => {
      expect(await request('garbage')).to.equal('after garbage');
      expect(await loggedMessage('app-refused')).to.contain('malformed');
      expect(await request('twice')).to.equal('first');
      expect(await loggedMessage('app-twice')).to.contain('ignored');
      expect(await request('stranger')).to.equal('its own');
      expect(await loggedMessage('app-never-sent')).to.contain('ignored');

      const { raw } = await cluster().session();
      raw.request(1, 'late').request(2, 'overtakes');
      const answers = await raw.take(2);
      const overtaken = answers.find((answer) => answer.request?.no === 1)!;
      expect([8, 16]).to.contain(overtaken.type);
      expect(await loggedMessage('app-out-of-order')).to.be.a('string');
      expect(await request('still there')).to.match(/:still there$/);
    });

    it('row 62: an oversized response yields an ExecutedError with the code answer-too-large', async () => {
      const client = cluster().client();
      for (const size of [1_200_000, 1_500_000]) {
        const error = await client.request(`large ${size}`).then(
          () => undefined,
          (cause: unknown) => cause,
        );
        expect(error).to.be.instanceOf(ExecutedError);
        expect((error as ExecutedError).code).to.equal('answer-too-large');
        const again = await client.outcome(error as never).then(
          () => undefined,
          (cause: unknown) => cause,
        );
        expect(again).to.be.instanceOf(ExecutedError);
      }
      expect(await request('large 60000')).to.have.length(60_000);
    });

    it("row 63: an ordinary client's AppResponse is rejected, also after it has sent ClientApp", async () => {
      const { raw, leader } = await cluster().session();
      raw.send({ type: 14, request: {}, entry: 0, value: 'forged' });
      expect(errorCode(await raw.next())).to.equal('not-allowed');
      const follower = await cluster().connect(leader);
      follower.send({ type: 13 });
      expect(await follower.next()).to.deep.include({ type: 12 });
      expect(follower.all.every(({ request }) => request?.noset === true)).to.equal(true);
      follower.send({ type: 14, request: {}, entry: 0, value: 'forged' });
      await follower.until('the refusal', () =>
        follower.all.some((line) => errorCode(line) === 'not-allowed'),
      );
      raw.request(1, 'who answers?');
      expect((await raw.next()).value).to.match(/:who answers\?$/);
      follower.close();
    });
  });

  describe('in a cluster per test', () => {
    const cluster = useClusters();
    /** A raw connection does not retry, so its requests must outlast every restart of the application. */
    const NO_REQUEST_TIMEOUT = ['--request-timeout-ms', String(TEST_TIMEOUT_MS)];

    it('row 62: an entry that repeatedly crashes the application is reported in the status and the log', async () => {
      const all = await cluster({ nodes: 1, app: TEST_APP, flags: NO_REQUEST_TIMEOUT });
      const { raw, leader } = await all.session();
      const cure = join(all.directory, 'cured');
      raw.request(1, 'harmless').request(2, `die ${cure}`).request(3, 'behind it');
      expect((await raw.next()).value).to.equal('1:harmless');
      const { app } = await leader.until('a failing application', (status) => status.app.state === 'failing');

      await writeFile(cure, '');
      await raw.until('the responses', () => raw.all.filter(({ type }) => type === 8).length >= 3);
      const answers = raw.all.filter(({ type }) => type === 8);
      expect(answers.map(({ value }) => value)).to.eql(['1:harmless', 'survived', '2:behind it']);
      expect(app).to.deep.include({ failing_entry: answers[1]?.entry });
      expect((await leader.process.logged('app-failing')).entry).to.equal(answers[1]?.entry);
      await leader.until('a healthy application', (status) => status.app.state === 'connected');
    });

    itSlow('row 62: all pending requests are answered in order after the application is killed', async () => {
      const all = await cluster({ nodes: 3, app: TEST_APP, flags: NO_REQUEST_TIMEOUT });
      const { raw, leader } = await all.session();
      const pid = await appPid(leader);
      const release = join(all.directory, 'killed');
      raw.request(1, `wait ${release}`).request(2, 'behind it').request(3, 'and behind that');
      await leader.until(
        'three unanswered entries',
        ({ app }) => 'unanswered' in app && app.unanswered === 3,
      );
      process.kill(pid, 'SIGKILL');
      await writeFile(release, '');
      const answers = await raw.take(3);
      expect(answers.map(({ type }) => type)).to.eql([8, 8, 8]);
      expect(answers.map(({ request }) => request?.no)).to.eql([1, 2, 3]);
      expect(await appPid(leader)).to.not.equal(pid);
    });

    itSlow('paxosd skip permanently skips an entry that crashes the application on every node', async () => {
      const all = await cluster({ nodes: 3, app: TEST_APP, flags: ['--app-on', 'all'] });
      const { raw, id } = await all.session();
      const deadly = `die ${join(all.directory, 'no-cure')}`;
      raw.request(1, 'harmless').request(2, deadly).request(3, 'behind it');
      expect((await raw.next()).value).to.equal('1:harmless');
      // Each node leads once first.
      const entry = await eventually('a leader that suggests paxosd skip', async () => {
        const status = await (await all.leader()).status();
        const [, at, typed] =
          /crashes repeatedly at entry (\d+): .*: paxosd skip (\d+)$/.exec(status?.reason ?? '') ?? [];
        return at !== undefined && at === typed ? Number(at) : undefined;
      });

      /** Repeats `paxosd skip` until its output matches `wanted`. */
      const skip = (at: number, wanted: RegExp): Promise<string> => {
        let last = '';
        const poll = async (): Promise<string | undefined> => {
          const { stdout, stderr } = await all.command('skip', String(at), '--ask', all.running[0]!.name);
          last = stdout + stderr;
          return wanted.test(last) ? last : undefined;
        };
        return eventually(`"paxosd skip" to print ${wanted.source}`, poll, { seen: () => last });
      };
      await skip(entry - 1, /^paxosd: change-refused: the application crashes at entry \d+, not at/);
      const { follower: away } = await all.roles();
      await away.process.end('SIGTERM');
      await skip(entry, /member \d may have executed entry \d+: start it/);
      await away.start();
      await skip(entry, /^entry \d+ is skipped: the application never receives request 2 of session/);

      const { raw: again } = await all.session(id);
      again.request(2, deadly).request(3, 'behind it');
      const answers = await again.take(2);
      expect(answers.map(errorCode)).to.have.members(['skipped', undefined]);
      expect(answers.map(({ value }) => value)).to.include('2:behind it');
      await Promise.all(all.nodes.map((node) => node.process.end('SIGTERM')));
      await Promise.all(all.nodes.map((node) => node.start()));
      expect((await all.client().request('count')).value).to.equal('3:count');
      await Promise.all(all.nodes.map((node) => node.until('a ready node', ({ ready }) => ready)));
    });

    it('a leader is not ready while its application replays the log, and reports the progress', async () => {
      const all = await cluster({ nodes: 1, app: TEST_APP });
      const { raw, leader } = await all.session();
      const release = join(all.directory, 'release');
      await writeFile(release, '');
      const places: unknown[] = [];
      for (const [i, value] of ['first', `wait ${release}`, 'last'].entries()) {
        raw.request(i + 1, value);
        places.push((await raw.next()).entry);
      }
      // Wait for the entry that records the application version.
      const { entries } = await leader.until(
        'an active version',
        ({ ready, deciding: active }) => ready && typeof active === 'string',
      );
      await rm(release);
      process.kill(await appPid(leader), 'SIGKILL');
      const reason = `the application is replaying the log: ${Number(places[1])} of ${entries.chosen} entries applied`;
      await leader.until(reason, (status) => status.reason === reason);
      expect((await leader.get('/readyz')).status).to.equal(503);
      await writeFile(release, '');
      await leader.until('a ready node', ({ ready }) => ready);
    });

    it('start exits with code 2 if --app is missing, not executable or has an unclosed quote', async () => {
      const all = await cluster({ nodes: 1, starting: [] });
      const node = all.nodes[0]!;
      const plain = join(all.directory, 'plain-file');
      await writeFile(plain, 'not to be run');
      for (const [app, complaint] of [
        ['no-such-program-anywhere', 'no such program'],
        [plain, 'chmod +x'],
        ['"kvapp', 'quote'],
      ] as const) {
        const { code, text } = await node.refusal('--app', app);
        expect({ app, code }).to.eql({ app, code: 2 });
        expect(text).to.contain('--app').and.contain(complaint);
      }
    });

    it('row 62: without --app, the first ClientApp connection is the application and the second only follows the log', async () => {
      const all = await cluster({ nodes: 1, flags: ['--request-timeout-ms', '1500'] });
      const { raw, leader } = await all.session();
      const first = await all.connect(leader);
      first.send({ type: 11 }, { type: 13 });
      await leader.until('the application', ({ app }) => app.state === 'connected');
      const second = await all.connect(leader);
      second.send({ type: 11 }, { type: 13 });
      raw.request(1, 'who answers?');
      first.send({ type: 14, value: 42 });
      expect((await leader.process.logged('app-refused')).msg).to.contain('value must be a string, got 42');
      await answerNext(first, 'the first');
      expect((await raw.next()).value).to.equal('the first');
      await second.until('the entry', () => second.all.some(({ type }) => type === 12));
      const seen = second.all.find(({ type }) => type === 12)!;
      expect(seen).to.deep.include({ value: 'who answers?' });
      expect(seen.request?.noset).to.equal(true);
      second.send({ type: 14, request: {}, entry: seen.entry ?? 0, value: 'the second' });
      await second.until('a refusal', () => second.all.some((line) => errorCode(line) === 'not-allowed'));

      raw.request(2, 'and now?');
      await first.until('the second entry', () => first.all.filter(({ type }) => type === 12).length === 2);
      first.close();
      expect(errorCode(await raw.next())).to.equal('app-left');
      await leader.until('no application', ({ app }) => app.state === 'none');
      raw.request(3, 'no application');
      expect((await raw.next()).error).to.match(/^overloaded: the application is not connected/);

      const responseAfterRestart = async (...flags: string[]): Promise<unknown> => {
        await leader.kill();
        await leader.start(...flags);
        const response = await (await all.session()).raw.request(1, 'still none').next();
        return errorCode(response) ?? response.value;
      };
      expect(await responseAfterRestart()).to.equal('overloaded');
      expect(await responseAfterRestart('--echo')).to.equal('still none');
    });

    for (const [origin, has_app, expected] of [
      ['restore', true, 'overloaded'],
      ['recover', true, 'overloaded'],
      ['upgrade', true, 'overloaded'],
      ['recover', false, 'second'],
      ['restart', false, 'second'],
    ] as const) {
      const outcome = has_app ? 'waits for its external application' : 'that never had an application echoes';
      it(`after its ${origin}, a cluster ${outcome}`, async () => {
        const all = await cluster({ nodes: 1, flags: ['--request-timeout-ms', '1000'] });
        const { raw, leader } = await all.session();
        await raw.request(1, 'first').next();
        if (has_app) {
          (await all.connect(leader)).send({ type: 13 });
          await leader.until('the application', ({ app }) => app.state === 'connected');
        }
        const backup = join(all.directory, 'backup');
        if (origin === 'restore') await succeed(leader, 'backup', backup, '--ask', leader.name);
        await leader.process.end('SIGTERM');
        // The file of release 1.1.0 says nothing about an application.
        if (origin === 'upgrade') {
          await writeFile(join(leader.directory, 'application.json'), '{"earlier":0}');
        }
        const node = origin === 'restore' || origin === 'recover' ? await all.another() : leader;
        if (node !== leader) {
          const source = origin === 'restore' ? backup : leader.directory;
          await succeed(node, origin, source, '--listen', node.name, '--data-dir', node.directory);
        }
        const config = join(all.directory, 'node.yaml');
        await writeFile(config, `data-dir: ${node.directory}\n`);
        const advice = await succeed(node, 'config', 'check', config);
        expect(advice.includes('echo: true')).to.equal(origin === 'restore' || origin === 'upgrade');
        await node.start();
        const response = await (await all.session()).raw.request(1, 'second').next();
        expect(errorCode(response) ?? response.value).to.equal(expected);
      });
    }

    for (const remedy of ['an empty database', '--app-adopt']) {
      it(`after a recovery, an external application resumes only after ${remedy}`, async () => {
        const all = await cluster({ nodes: 1 });
        const { raw, leader } = await all.session();
        await raw.request(1, 'first').next();
        await leader.process.end('SIGTERM');
        const node = await all.another();
        await succeed(node, 'recover', leader.directory, '--listen', node.name, '--data-dir', node.directory);
        const attach = async (entry: number): Promise<void> => {
          (await all.connect(node)).send({ type: 13, entry });
          await node.until('the application', ({ app }) => app.state === 'connected');
        };
        await node.start();
        (await all.connect(node)).send({ type: 13, entry: 1 });
        await node.until('the refusal', ({ reason }) => /may belong to another log/.test(reason ?? ''));
        if (remedy !== '--app-adopt') await attach(0);
        await node.process.end('SIGTERM');
        await node.start(...(remedy === '--app-adopt' ? [remedy] : []));
        await attach(1);
      });
    }

    it('a leader without the external application passes the leadership to the node that has it', async () => {
      const all = await cluster({ nodes: 3, flags: ['--request-timeout-ms', '1500'] });
      const leader = await all.leader();
      const other = all.nodes.find((node) => node !== leader)!;
      (await all.connect(other)).send({ type: 11 }, { type: 13 });
      await eventually('the transfer', async () => (await all.leader()) === other || undefined);
      await other.kill();
      const { raw } = await all.session();
      expect(errorCode(await raw.request(1, 'no application').next())).to.equal('overloaded');
    });

    it('--app accepts a bundled name or a relative path, and passes the address in both flags and variables', async () => {
      const kvapp = `'${process.execPath}' '${PROJECT}dist/clients/typescript/kvapp.js'`;
      const all = await cluster({ nodes: 1, app: 'kvapp' });
      const node = all.nodes[0]!;
      await shell(all, 'flags.sh', `exec env -u PAXOS_ADDR -u PAXOS_PORT ${kvapp} "$@"`);
      await shell(all, 'env.sh', `echo "got $1 $2 and $3"; exec ${kvapp}`);
      const put = '{"op":"put","key":"k","value":"v"}';
      expect((await all.client().request(put)).value).to.equal('{"ok":true,"value":"v"}');
      for (const app of ['./flags.sh', "./env.sh 'one word'"]) {
        // Each command is another version, which needs the snapshot of an orderly stop.
        await node.process.end('SIGTERM');
        await node.start('--app', app);
        expect((await all.client().request('{"op":"get","key":"k"}')).value).to.equal(
          '{"ok":true,"value":"v"}',
        );
      }
      const { msg } = await node.process.logged('app-output');
      expect(msg).to.match(/^app \| got one word -paxos_addr=127\.0\.0\.1 and -paxos_port=\d+$/);
    });
  });
});

/** Writes an executable script to the working directory of the nodes. */
async function shell(all: Cluster, name: string, line: string): Promise<void> {
  const file = join(all.directory, name);
  await writeFile(file, `#!/bin/sh\n${line}\n`);
  await chmod(file, 0o755);
}

/** Responds to the next entry as the application. */
async function answerNext(app: Awaited<ReturnType<Cluster['connect']>>, value: string): Promise<void> {
  await app.until('an entry', () => app.all.some(({ type }) => type === 12));
  const { entry = 0, request } = app.all.find(({ type }) => type === 12)!;
  expect(request?.noset ?? false).to.equal(false);
  app.send({ type: 14, request: {}, entry, value });
}
