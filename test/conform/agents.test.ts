import { build } from 'esbuild';
import { AgentSuite } from '../../src/conform/agents/role.js';
import { AGENT_CHECKS, agentSuite } from '../../src/conform/agents/suite.js';
import type { Mutant } from '../../src/core/types/mutants.js';
import { EVERY, some } from '../faults/support/mode.js';
import { isOnPath } from '../support/process.js';
import { PROJECT } from '../support/project.js';
import { expectCaught, expectKept, JOBS, PATIENCE_MS, program, SHORT_MS, type Mistake } from './support.js';

/** Mistakes of the core that show from outside, which its own tests turn on, too (docs/reference/mutants.md). */
const MISTAKES: readonly (Mistake & readonly [Mutant, ...unknown[]])[] = [
  [
    'taken_taken_for_above',
    'promise-kept',
    'On Prepare(e, r) from p',
    'gives another agent a Promise of that or a lower one',
  ],
  [
    'accept_without_raising',
    'accept-raises',
    'On AcceptRequest(e, r, d) from p',
    'it has accepted in round 3000, and then in round 2000',
  ],
  [
    'promise_for_one_entry',
    'report-length',
    'Promise',
    'it says 0; the last entry that it has accepted is 2',
  ],
  [
    'commit_at_acceptor',
    'unchosen',
    'Commit notifications',
    'it shows it to a client that queries its entry',
  ],
  [
    'round_reused_after_restart',
    'round-spent',
    'Rounds',
    'it stood at round 1, and stands at round 1 after a crash',
  ],
  [
    'stale_promise_counted',
    'promise-of-round',
    'Campaign',
    'it leads, and was promised other rounds than its own',
  ],
  ['most_votes_for_highest_round', 'highest-round', 'Start of a term', 'and it proposes "other"'],
  [
    'duplicates_counted',
    'majority',
    'Counting votes',
    'of five agents only itself and one more have accepted',
  ],
  ['other_value_answered', 'number-reused', 'Exactly-once execution', 'it draws no Error'],
];

/** What an agent that writes nothing down is told. */
const FORGOTTEN = (
  [
    ['flushed', 'nothing was flushed between the arrival of the message and the answer'],
    ['promise-survives', 'it had promised round 3000 before the crash'],
    ['acceptance-survives', 'it had accepted "first" before the crash, and reports round -1'],
  ] as const
).map(([check, why]): Mistake => ['forgets', check, 'Write ordering', why]);

/** The node in one file, which starts in half the time; many are started here. */
const BUNDLE = 'node-bundle.mjs';

describe('paxosd conform agent', () => {
  before(async () => {
    await build({
      entryPoints: [`${PROJECT}test/conform/node.ts`],
      outfile: `${PROJECT}dist/test/conform/${BUNDLE}`,
      bundle: true,
      packages: 'external',
      platform: 'node',
      format: 'esm',
      target: 'node20',
    });
  });

  it('finds every rule kept by a node', () => {
    // Those that need an agent of their own take most of the time.
    const checks = EVERY ? AGENT_CHECKS : AGENT_CHECKS.filter(({ role }) => role !== undefined);
    const suite = new AgentSuite({ command: program(BUNDLE), init: [], timeout_ms: PATIENCE_MS }, checks);
    // One after the other, they share their agents.
    return expectKept(suite, { jobs: EVERY ? JOBS : 1, untold: isOnPath('strace') ? [] : ['flushed'] });
  });

  it('names the clause that a wrong agent breaks', () =>
    expectCaught(some(2, MISTAKES), (mistake) =>
      agentSuite({ command: program(BUNDLE, mistake), init: [], timeout_ms: 2 * SHORT_MS }),
    ));

  it('tells an agent that writes nothing down', () =>
    expectCaught(some(1, isOnPath('strace') ? FORGOTTEN : FORGOTTEN.slice(1)), () =>
      agentSuite({ command: program('forgetful', '{self}'), init: [], timeout_ms: PATIENCE_MS }),
    ));
});
