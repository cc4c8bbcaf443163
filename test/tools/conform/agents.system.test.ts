import { build } from 'esbuild';
import { AgentSuite } from '../../../tools/conform/agents/role.js';
import { AGENT_CHECKS, agentSuite } from '../../../tools/conform/agents/suite.js';
import type { Mutant } from '../../../tools/mutants/switches.js';
import { EVERY, some } from '../../support/depth.js';
import { isOnPath } from '../../support/process.js';
import { PROJECT } from '../../support/project.js';
import {
  expectDetected,
  expectPasses,
  JOBS,
  LONG_TIMEOUT_MS,
  program,
  SHORT_TIMEOUT_MS,
  type MutantCase,
} from './support.js';

/** Mutants of the core that are externally observable (tools/mutants/README.md). */
const MUTANTS: readonly (MutantCase & readonly [Mutant, ...unknown[]])[] = [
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

/** The expected findings for an agent that persists nothing. */
const NOT_DURABLE = (
  [
    ['flushed', 'no flush completed between the arrival of the message and its reply'],
    ['promise-survives', 'the agent promised round 3000 before the crash'],
    ['acceptance-survives', 'the agent accepted "first" before the crash, but reported round -1'],
  ] as const
).map(([check, why]): MutantCase => ['forgets', check, 'Write ordering', why]);

/** A single-file bundle of the node, which halves the startup time. */
const BUNDLE = 'node-bundle.mjs';
const INSTRUMENTED_BUNDLE = 'instrumented-node-bundle.mjs';

describe('paxosd conform agent', () => {
  before(async () => {
    for (const [directory, bundle] of [
      ['dist', BUNDLE],
      ['dist/instrumented', INSTRUMENTED_BUNDLE],
    ] as const) {
      await build({
        entryPoints: [`${PROJECT}${directory}/test/tools/conform/node.js`],
        outfile: `${PROJECT}dist/test/tools/conform/${bundle}`,
        bundle: true,
        packages: 'external',
        platform: 'node',
        format: 'esm',
        target: 'node26',
      });
    }
  });

  it('passes all checks for a node', () => {
    // Checks that need a dedicated agent take most of the time.
    const checks = EVERY ? AGENT_CHECKS : AGENT_CHECKS.filter(({ role }) => role !== undefined);
    const suite = new AgentSuite({ command: program(BUNDLE), init: [], timeout_ms: LONG_TIMEOUT_MS }, checks);
    // Sequential checks share their agents.
    return expectPasses(suite, {
      jobs: EVERY ? JOBS : 1,
      inconclusive: isOnPath('strace') ? [] : ['flushed'],
    });
  });

  it('reports the clause that a faulty agent violates', () =>
    expectDetected(some(2, MUTANTS), (mutant) =>
      agentSuite({
        command: program(INSTRUMENTED_BUNDLE, mutant),
        init: [],
        timeout_ms: 2 * SHORT_TIMEOUT_MS,
      }),
    ));

  it('detects an agent that journals nothing', () =>
    expectDetected(some(1, isOnPath('strace') ? NOT_DURABLE : NOT_DURABLE.slice(1)), () =>
      agentSuite({ command: program('stateless-agent', '{self}'), init: [], timeout_ms: LONG_TIMEOUT_MS }),
    ));
});
