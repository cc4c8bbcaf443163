import { expect } from 'chai';
import { rename } from 'node:fs/promises';
import type { MemberList } from '../../../src/cluster/members/member-list.js';
import type { Cluster } from '../../support/cluster.js';
import { TEST_TIMEOUT_MS, useClusters } from '../../support/cluster-hooks.js';
import { eventually, paxosd, Program } from '../../support/process.js';
import { itSlow } from '../../support/depth.js';

/** Replaces the machine-specific command path in a message with `paxosd`. */
function plainly(text: string): string {
  return text.replaceAll(/"\S+ \S*paxosd\.js /g, '"paxosd ');
}

/** Expects `paxosd` to fail with `text`. In both arguments, `@N` is replaced by the address of node N. */
async function refused(all: Cluster, command: string, text: string): Promise<void> {
  const names = (words: string): string =>
    words.replaceAll(/@(\d)/g, (_, node: string) => all.nodes[Number(node) - 1]!.name);
  const { code, stdout, stderr } = await all.command(...names(command).split(' '));
  expect({ code, stdout, stderr: plainly(stderr) }, command).to.eql({
    code: 1,
    stdout: '',
    stderr: `paxosd: ${names(text)}\n`,
  });
}

describe('integration: membership changes', function () {
  this.timeout(TEST_TIMEOUT_MS);
  const cluster = useClusters();

  itSlow('an invalid or unsafe change is rejected with the cause and a remedy', async () => {
    const all = await cluster({ nodes: 3 });
    await all.another();
    const { leader, followers } = await all.roles();
    const [one, two] = followers.map((node) => all.nodes.indexOf(node) + 1) as [number, number];
    const first = all.nodes.indexOf(leader) + 1;
    const ask_flag = `--ask @${first}`;
    await refused(all, `add @${one} ${ask_flag}`, `change-refused: @${one} is the address of member ${one}`);
    await refused(
      all,
      `remove 7 ${ask_flag}`,
      'change-refused: there is no member 7; the members are 1, 2 and 3',
    );
    await refused(
      all,
      `replace 7 @4 ${ask_flag}`,
      'change-refused: there is no member 7; the members are 1, 2 and 3',
    );
    await refused(
      all,
      `init --listen @4 --join @${first} --data-dir ${all.directory}/x`,
      `change-refused: no member has been added at @4; run "paxosd add @4 ${ask_flag}" on a member's machine first`,
    );

    await refused(
      all,
      `add 10.0.0.4:7001 ${ask_flag}`,
      'change-refused: 10.0.0.4:7001 and member 1 at @1 could not reach each other: one is a loopback address',
    );

    const { code, stdout } = await all.command('add', all.nodes[3]!.name, '--ask', leader.name, '--json');
    expect({ code, stdout }).to.eql({ code: 0, stdout: '{"member":4}\n' });
    const waiting = new Program('members --wait', paxosd('members', leader.name, '--wait'));
    await waiting.until('the reason for waiting', () => (waiting.stderr === '' ? undefined : true));
    expect(waiting.stderr).to.equal(
      `paxosd: waiting: member 4 is joining; member 4 has not responded yet; start it at ${all.nodes[3]!.name}\n`,
    );
    // Repeating the command has no further effect.
    const again = await all.command('add', all.nodes[3]!.name, '--ask', leader.name, '--json');
    expect(again.stdout).to.equal('{"member":4}\n');
    await refused(
      all,
      `remove ${one} ${ask_flag}`,
      `change-refused: member 4 is joining, and only one change can run at a time; wait with "paxosd members --wait @${first}", ` +
        `or cancel it with "paxosd remove 4 ${ask_flag}"`,
    );
    expect((await all.command('remove', '4', '--ask', leader.name)).code).to.equal(0);
    expect((await waiting.over('the change')).code).to.equal(0);

    await all.nodes[two - 1]!.kill();
    const others = [first, two].sort().join(' and ');
    await refused(
      all,
      `remove ${one} ${ask_flag}`,
      `change-refused: without member ${one} the voters are ${others}, and ${two} does not respond: ` +
        `the cluster would lose its quorum; start ${two}, or remove it first`,
    );

    await all.nodes[one - 1]!.kill();
    const replace = ['replace', String(one), '127.0.0.1:1', '--ask', leader.name];
    const error = await eventually('the no-leader error', async () => {
      const { stderr } = await all.command(...replace);
      return stderr.startsWith('paxosd: no-leader') && stderr.includes('majority') ? stderr : undefined;
    });
    expect(error).to.include('paxosd.js recover --help');
  });

  itSlow('concurrent additions get distinct ids, or fail with an error that suggests a retry', async () => {
    const all = await cluster({ nodes: 1 });
    const [first] = all.nodes;
    const places = [await all.another(), await all.another(), await all.another()];
    const answers = await Promise.all(
      places.map(({ name }) => all.command('add', name, '--learner', '--json', '--ask', first!.name)),
    );
    const given = answers.filter(({ code }) => code === 0).map(({ stdout }) => stdout);
    expect(given).to.not.be.empty;
    expect(new Set(given).size).to.equal(given.length);
    for (const { stderr } of answers.filter(({ code }) => code !== 0)) {
      expect(stderr).to.equal(
        'paxosd: change-refused: another membership change was applied first; try again\n',
      );
    }
    const { stdout } = await all.command('members', first!.name);
    expect(stdout.match(/ learner /g)).to.have.length(given.length);
  });

  itSlow('adding an existing learner again promotes it to a voter', async () => {
    const all = await cluster({ nodes: 1 });
    const first = all.nodes[0]!;
    const next = await all.another();
    const add = ['add', next.name, '--ask', first.name];
    const { raw } = await all.session();
    await raw.send({ type: 11, watch: true }).next();
    expect((await all.command(...add, '--learner')).code).to.equal(0);
    const update = await raw.next('a membership update');
    expect(update, 'the update sent to a connected client').to.include({
      type: 10,
      members: `${first.name},${next.name}`,
    });
    raw.socket.destroy();
    const init = ['init', '--listen', next.name, '--join', first.name, '--data-dir', next.directory];
    expect((await all.command(...init)).code).to.equal(0);
    await next.start();
    const { value } = await all.client().request('x');
    expect(value).to.equal('x');
    expect((await all.command('members', '--wait', first.name)).stdout).to.include(
      '1 of 1 voters is reachable',
    );
    expect((await all.command(...add)).stdout).to.equal(
      'member 2 is already a learner and becomes a voter once it has caught up\n',
    );
    expect((await all.command('members', '--wait', first.name)).stdout).to.include(
      '2 of 2 voters are reachable',
    );
  });

  it('a new disk joins at an existing address only after paxosd replace, and the old disk is then refused', async () => {
    const all = await cluster({ nodes: 3 });
    const { leader, follower } = await all.roles();
    const { value } = await all.client().request('before');
    expect(value).to.equal('before');
    const id = String(all.nodes.indexOf(follower) + 1);
    await follower.kill();
    await rename(follower.directory, `${follower.directory}-old`);
    const init = ['init', '--listen', follower.name, '--data-dir', follower.directory];
    const wrong = await all.command(...init, '--join', leader.name);
    expect(wrong.code).to.equal(1);
    expect(plainly(wrong.stderr)).to.match(/^paxosd: change-refused: .*"paxosd replace \d \S+ --ask /);

    expect((await all.command('replace', id, follower.name, '--ask', leader.name)).code).to.equal(0);
    expect(await all.command(...init, '--join', leader.name)).to.deep.include({ code: 0, stderr: '' });
    await follower.start();
    const { stdout } = await all.command('members', leader.name, '--wait');
    expect(stdout).to.match(new RegExp(`^4 +${follower.name} +(follower|leader)`, 'm'));
    expect((await all.executed(follower, 1))[0]?.value).to.equal('before');

    // The old disk has not seen its removal, and starts at the address that now belongs to another member.
    await follower.kill();
    await rename(follower.directory, `${follower.directory}-new`);
    await rename(`${follower.directory}-old`, follower.directory);
    const { code } = await follower.launch().over('its exit as a removed member');
    expect(code, follower.output).to.equal(3);
    expect(follower.output).to.match(/this node \(member \d\) was removed.* --ask /);
  });

  itSlow(
    'moving the leader transfers leadership first, and completes once the node runs at its new address',
    async () => {
      const all = await cluster({ nodes: 3 });
      const { leader, follower } = await all.roles();
      const place = await all.another();
      const id = String(all.nodes.indexOf(leader) + 1);
      expect((await all.command('move', id, place.name, '--ask', leader.name)).code).to.equal(0);
      expect(leader.process.log('hands-over')).to.have.length(1);
      const { change } = JSON.parse(
        (await all.command('members', follower.name, '--json')).stdout,
      ) as MemberList;
      expect(change).to.equal(`member ${id} is moving to ${place.name}`);
      const waiting = all.command('members', follower.name, '--wait');
      await leader.kill();
      leader.launch('--listen', place.name);
      expect((await waiting).stdout).to.include('3 of 3 voters are reachable');
    },
  );
});
