import { expect } from 'chai';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { agentIndex } from '../../../src/core/types/ids.js';
import type { Greeting } from '../../../src/core/types/message.js';
import { MemberSettings, type SharedSettings } from '../../../src/server/backup/member-settings.js';
import { DAY_MS } from '../../../src/server/backup/status.js';
import { OneAgent } from '../../support/one-agent.js';
import { useTempDirectory } from '../../support/temp-directory.js';

/** The settings of a node that a peer with these differences has greeted. */
function greetedBy(changes: Partial<SharedSettings & { error: string }>, voters = 2): MemberSettings {
  const backup = { url: 's3://acme/notes', retain_ms: 7 * DAY_MS };
  const settings = new MemberSettings(new OneAgent(0, voters).state, { backup });
  settings.greeted(agentIndex(1), { backup: { ...settings.own, ...changes } } as Greeting);
  return settings;
}

const problems = (settings: MemberSettings): string[] => settings.problems.map(([, { text }]) => text);

describe('continuous backup: the flags of other members', () => {
  const directory = useTempDirectory();

  it('reports each difference that matters after a failover', () => {
    const differences = [{}, { target: 'other' }, { key: 'other' }, { sync: false }, { retain_s: 1 }];
    expect(differences.map((changes) => problems(greetedBy(changes)))).to.deep.equal([
      [],
      ['Node 2 has a different --backup-to, or none.'],
      ['Node 2 has a different --backup-key.'],
      ['Node 2 does not wait for the backup.'],
      ['Node 2 has a different --backup-retain.'],
    ]);
    expect(problems(greetedBy({ sync: false }, 3))).to.deep.equal([]);
  });

  it('reports a follower that cannot read the backup', () => {
    expect(problems(greetedBy({ error: 'AccessDenied' }))).to.deep.equal([
      'Node 2 cannot read the backup: AccessDenied.',
    ]);
  });

  it('compares keys without the comments in their files', async () => {
    const digests = [];
    for (const comment of ['', '# created on the first machine\n']) {
      const key_file = join(directory(), 'backup.key');
      writeFileSync(key_file, `${comment}${'a'.repeat(64)}\n`);
      const backup = { url: 's3://acme/notes', retain_ms: DAY_MS, key_file };
      const settings = new MemberSettings(new OneAgent(0, 2).state, { backup });
      await settings.open();
      digests.push(settings.own.key);
    }
    // Release 0.6.0 sends this digest for the file without a comment.
    expect(digests).to.deep.equal(['084a5d7b', '084a5d7b']);
  });

  it('applies the longest retention of the members that use the same store', () => {
    const peers = [{ retain_s: 1 }, { retain_s: 30 * 86_400 }, { retain_s: 0 }, { retain_s: 0, target: 'x' }];
    expect(peers.map((changes) => greetedBy(changes).retain_ms / DAY_MS)).to.deep.equal([7, 30, Infinity, 7]);
  });

  it('deletes nothing until the demoted member of a pair has reported its retention', () => {
    const { state } = new OneAgent(0, 2);
    const { membership } = state.learner;
    const demoted = { ...membership.members[1]!, role: 'joining', demoted_ms: 1 } as const;
    state.learner.membership = {
      ...membership,
      members: membership.members.with(1, demoted),
      voters: [agentIndex(0)],
    };
    const settings = new MemberSettings(state, { backup: { url: 's3://acme/notes', retain_ms: DAY_MS } });
    expect(settings.retain_ms).to.equal(Infinity);
    settings.greeted(agentIndex(1), { backup: settings.own } as Greeting);
    expect(settings.retain_ms).to.equal(DAY_MS);
  });

  it('deletes nothing until every voter has reported its retention, or that it is a witness', () => {
    const settings = greetedBy({}, 3);
    expect(settings.retain_ms).to.equal(Infinity);
    settings.greeted(agentIndex(2), { witness: true });
    expect(settings.retain_ms).to.equal(7 * DAY_MS);
  });
});
