import { build } from 'esbuild';
import { AgentSuite } from '../../tools/conform/agents/role.js';
import { AGENT_CHECKS, agentSuite } from '../../tools/conform/agents/suite.js';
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
    'sent another agent a Promise for the same or a lower round',
  ],
  [
    'accept_without_raising',
    'accept-raises',
    'On AcceptRequest(e, r, d) from p',
    'the agent accepted in round 3000, then in round 2000',
  ],
  ['promise_for_one_entry', 'report-length', 'Promise', 'reported length 0; its last accepted entry is 2'],
  ['commit_at_acceptor', 'unchosen', 'Commit notifications', 'the agent returned the value to a query'],
  [
    'round_reused_after_restart',
    'round-spent',
    'Rounds',
    'campaigned in round 1, and in round 1 after a crash',
  ],
  [
    'stale_promise_counted',
    'promise-of-round',
    'Campaign',
    'acted as leader although all Promises were for other rounds',
  ],
  ['most_votes_for_highest_round', 'highest-round', 'Start of a term', 'but the agent proposed "other"'],
  ['duplicates_counted', 'majority', 'Counting votes', 'only it and one peer of five agents accepted'],
  ['other_value_answered', 'number-reused', 'Exactly-once execution', 'the agent returned no Error'],
];

/** What an agent that writes nothing down is told. */
const FORGOTTEN = (
  [
    ['flushed', 'no flush completed between the arrival of the message and its reply'],
    ['promise-survives', 'the agent promised round 3000 before the crash'],
    ['acceptance-survives', 'the agent accepted "first" before the crash, but reported round -1'],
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

  it('passes all checks for a node', () => {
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

  it('detects an agent that journals nothing', () =>
    expectCaught(some(1, isOnPath('strace') ? FORGOTTEN : FORGOTTEN.slice(1)), () =>
      agentSuite({ command: program('forgetful', '{self}'), init: [], timeout_ms: PATIENCE_MS }),
    ));
});
