import { expect } from 'chai';
import { mkdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Client } from '../../../clients/typescript/index.js';
import { PYTHON } from '../../project/clients/languages.js';
import { codeBlocks, readText } from '../../project/docs/markdown.js';
import { TEST_TIMEOUT_MS, useClusters } from '../../support/cluster-hooks.js';
import { eventually, PROJECT } from '../../support/process.js';
import { itUnless } from '../../support/skipping.js';

/** Returns the first program in the guide or the reference that contains `text`. */
function programWith(text: string): string {
  const pages = ['guides', 'reference'].map((part) => readText(`docs/${part}/applications.md`));
  const programs = codeBlocks(pages.join('\n'), 'python');
  return programs.find((program) => program.includes(text)) ?? expect.fail(`no program has ${text}`);
}

async function lastAnswer(client: Client): Promise<{ answer: number }> {
  return { answer: Number((await client.request('x')).value) };
}

/** The guide promises short programs. */
function linesOf(program: string): number {
  return program.split('\n').filter((line) => line.trim() !== '').length;
}

describe('integration: the applications of the manual', function () {
  this.timeout(TEST_TIMEOUT_MS);
  const cluster = useClusters();
  const withPython = itUnless(PYTHON.missing);

  withPython(
    'the bank example applies each deposit once across a failover and an application restart',
    async () => {
      const program = programWith('database=Database(');
      const all = await cluster({
        nodes: 3,
        starting: [],
        app: 'python3 -B bank.py',
        env: { PYTHONPATH: `${PROJECT}clients/python` },
      });
      // All nodes run in this directory, so each application opens the database of its predecessor.
      await writeFile(join(all.directory, 'bank.py'), program);
      await all.start();
      const client = all.client();
      const deposit = async (value: string): Promise<string> => (await client.request(value)).value;
      expect(await deposit('ann 100')).to.equal('ann has 100');
      expect(await deposit('ann all')).to.equal('error: usage: NAME AMOUNT');
      // A successor does not know the token in the database, and loads a snapshot.
      for (const node of all.nodes) {
        await node.until('the first snapshot', ({ snapshots }) => (snapshots?.kept.length ?? 0) > 0);
      }
      await (await all.leader()).kill();
      expect(await deposit('ann 100')).to.equal('ann has 200');
      const leader = await all.leader();
      const { app } = await leader.until('its application', (status) => status.app.state === 'connected');
      if (!('pid' in app) || app.pid === undefined) expect.fail('the status has no pid of the application');
      process.kill(app.pid, 'SIGKILL');
      await leader.process.logged('app-exited');
      expect(await deposit('ann 100')).to.equal('ann has 300');
    },
  );

  withPython(
    'an application with `first` and no snapshots does not resume from the database of another log',
    async () => {
      const program = `import os
from paxosd_client import run_app
def handle(value, request):
    with open("next", "w") as file: file.write(str(request.entry + 1))
    return value.upper()
run_app(handle, first=int(open("next").read()) if os.path.exists("next") else 0)`;
      const env = { PYTHONPATH: `${PROJECT}clients/python` };
      const all = await cluster({ nodes: 1, starting: [], app: 'python3 -B app.py', env });
      await writeFile(join(all.directory, 'app.py'), program);
      await all.start();
      expect((await all.client().request('a')).value).to.equal('A');
      const [old, node] = [all.nodes[0]!, await all.another()];
      const backup = join(all.directory, 'backup');
      expect((await all.command('backup', backup, '--ask', old.name)).code).to.equal(0);
      await old.kill();
      const restored = await all.command(
        'restore',
        backup,
        '--listen',
        node.name,
        '--data-dir',
        node.directory,
      );
      expect(restored.code).to.equal(0);

      await node.start();
      await node.until('the refusal', ({ reason }) => /may belong to another log/.test(reason ?? ''));
      expect(node.process.log('app-attached')).to.deep.equal([]);
      for (const flags of [['--app-adopt'], []]) {
        await node.process.end('SIGTERM');
        await node.start(...flags);
        await node.until('readiness', ({ ready }) => ready);
      }
    },
  );

  withPython('the test commands do not touch the database of a running node', async () => {
    const env = { PYTHONPATH: `${PROJECT}clients/python` };
    const app = 'python3 -B bank.py';
    const all = await cluster({ nodes: 1, starting: [], app, env });
    await writeFile(join(all.directory, 'bank.py'), programWith('database=Database('));
    await all.start();
    const deposit = async (): Promise<string> => (await all.client().request('ann 100')).value;
    await deposit();
    const backup = join(all.directory, 'backup');
    expect((await all.command('backup', backup, '--ask', all.nodes[0]!.name)).code).to.equal(0);
    const copy = `env -C ${all.directory} PYTHONPATH=${env.PYTHONPATH} ${app}`;
    for (const words of [
      ['conform', 'app', '--value', 'ann 1', '--', ...copy.split(' ')],
      ['rehearse', backup, '--app', copy, '--against', copy],
    ]) {
      const { code, stdout, stderr } = await all.command(...words);
      expect((stdout + stderr).replaceAll(/\s+/g, ' '), stderr).to.match(/bank\.db\S* is in use by a node/);
      expect(code).to.equal(1);
    }
    expect(await deposit()).to.equal('ann has 200');
  });

  for (const [kind, start] of [
    ['`first`', { entry: 1 }],
    ['`first` and snapshots', { entry: 1, saves: true }],
    ['a token', { resume: 'of-a-checkpoint', saves: true }],
  ] as const) {
    withPython(`the test commands send nothing to a used database with ${kind}`, async () => {
      const all = await cluster({ nodes: 1 });
      const program = `import os, socket
node = socket.create_connection((os.environ["PAXOS_ADDR"], int(os.environ["PAXOS_PORT"])))
node.sendall(b'${JSON.stringify({ type: 13, ...start })}' + bytes([10]))
with open("received", "ab") as file: file.write(node.recv(1000))`;
      await writeFile(join(all.directory, 'app.py'), program);
      await writeFile(join(all.directory, 'received'), '');
      for (const value of ['a', 'b']) await all.client().request(value);
      const backup = join(all.directory, 'backup');
      expect((await all.command('backup', backup, '--ask', all.nodes[0]!.name)).code).to.equal(0);
      const app = `env -C ${all.directory} python3 -B app.py`;
      for (const words of [
        ['conform', 'app', '--', ...app.split(' ')],
        ['rehearse', backup, '--app', app, '--against', app],
      ]) {
        const { code, stdout, stderr } = await all.command(...words);
        expect(await readFile(join(all.directory, 'received'), 'utf8')).to.equal('');
        expect((stdout + stderr).replaceAll(/\s+/g, ' ')).to.include('database is not empty');
        expect(code).to.equal(1);
      }
    });
  }

  withPython(
    'a standby of the bank example cannot overwrite the database of the active version',
    async () => {
      const program = programWith('database=Database(');
      const all = await cluster({ nodes: 3, starting: [], env: { PYTHONPATH: `${PROJECT}clients/python` } });
      const own = join(all.directory, 'own');
      await mkdir(own);
      await writeFile(join(all.directory, 'bank.py'), program);
      // This version charges a fee, which shows whether it has touched the database.
      const next = program.replace('(int(amount), name)', '(int(amount) - 1, name)');
      expect(next).to.not.equal(program);
      for (const directory of [all.directory, own]) await writeFile(join(directory, 'next.py'), next);
      await Promise.all(all.nodes.map((node) => node.start('--app', 'python3 -B bank.py')));
      const client = all.client();
      const deposit = async (): Promise<string> => (await client.request('ann 100')).value;
      expect(await deposit()).to.equal('ann has 100');
      const { leader, follower } = await all.roles();
      await follower.until('an active version', ({ deciding }) => typeof deciding === 'string');
      // Without a snapshot, the successor could not replace the shared database.
      for (const node of all.nodes) {
        await node.until('the first snapshot', ({ snapshots }) => (snapshots?.kept.length ?? 0) > 0);
      }
      // The leader saves a snapshot as it stops, from which the standby would start.
      await leader.process.end('SIGTERM');
      expect(await deposit()).to.equal('ann has 200');

      await leader.start('--app', 'python3 -B next.py');
      const { reason } = await leader.until('a blocked rollout', (status) =>
        /blocked/.test(status.reason ?? ''),
      );
      expect(reason).to.match(/shares a file with another node's application.*bank\.db/);
      expect(leader.process.log('app-attached')).to.deep.equal([]);
      expect(await deposit()).to.equal('ann has 300');

      await leader.process.end('SIGTERM');
      await leader.start('--app', 'env -C own python3 -B next.py');
      await eventually(
        'a ready standby',
        async () => (await leader.get('/readyz')).status === 200 || undefined,
      );
      expect(await deposit()).to.equal('ann has 400');
    },
  );

  withPython(
    'the snapshot example allows log compaction, and a lagging node catches up from its snapshot',
    async () => {
      const program = programWith('json.dump');
      expect(linesOf(program)).to.be.at.most(20);
      const all = await cluster({
        nodes: 3,
        starting: [],
        app: 'python3 -B tally.py',
        env: { PYTHONPATH: `${PROJECT}clients/python` },
        segment_bytes: 32 * 1024,
        flags: ['--app-on', 'all', '--snapshot-log-bytes', String(64 * 1024)],
      });
      await writeFile(join(all.directory, 'tally.py'), program);
      await all.start();
      const client = all.client();
      const log = async (requests: number): Promise<void> => {
        for (let done = 0; done < requests; done += 50) {
          await Promise.all(Array.from({ length: 50 }, () => client.request('x')));
        }
      };
      await log(200);
      const { followers } = await all.roles();
      const lagging = followers[0]!;
      await lagging.kill();
      const others = all.nodes.filter((node) => node !== lagging);
      const missed = await all.settled(others);
      const isCompacted = async (): Promise<boolean> => {
        const statuses = await Promise.all(others.map((node) => node.status()));
        return statuses.every((status) => (status?.snapshots?.log_from ?? 0) > missed);
      };
      for (let rounds = 0; !(await isCompacted()); rounds++) {
        expect(rounds, 'rounds until log compaction').to.be.below(60);
        await log(100);
      }
      await lagging.start();
      await lagging.process.logged('snapshot-received');
      const { answer } = await lastAnswer(client);
      // The restarted node must lead next, with a state built from the snapshot and the later entries.
      for (const node of others) await node.kill();
      await others[0]!.start();
      expect(Number((await client.request('x')).value)).to.equal(answer + 1);
    },
  );
});
