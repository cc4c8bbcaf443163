import type { Decree } from '../../../src/core/types/decree.js';
import { agentIndex, clientId, entry as entryOf, requestNumber, round } from '../../../src/core/types/ids.js';
import type { JournalRecord } from '../../../src/core/types/record.js';
import { majorityOf } from './checkers/votes.js';
import type { Node } from './node/node.js';
import { Random } from './world/random.js';
import type { World } from './world/world.js';

/** Default number of sessions in the initial log. */
const INITIAL_SESSIONS = 7;

function initialDecree(entry: number, sessions: number): Decree {
  const id = clientId(1 + (entry % sessions));
  return { id, no: requestNumber(entry), noset: false, value: `past ${entry}` };
}

/**
 * Writes the log that exists before the run. Agent 0 led in round 0, a quorum accepted all entries and the
 * other nodes a prefix. Each node has its own commit index.
 */
export async function writeInitialLog({ plan, checker }: World, nodes: readonly Node[]): Promise<void> {
  const random = new Random(plan.seed, 'prehistory');
  const others = random
    .shuffle(nodes.filter(({ index }) => index !== 0))
    .slice(0, majorityOf(plan.nodes) - 1);
  const full = new Set([0, ...others.map(({ index }) => index)]);
  for (const node of nodes) {
    const length = full.has(node.index) ? plan.prehistory : random.below(plan.prehistory);
    const records = initialRecords(
      node.index,
      length,
      random.chance(0.7) ? length : random.below(length + 1),
      plan.past_sessions ?? INITIAL_SESSIONS,
    );
    await node.write(records);
    checker.onDurable(node.index, records);
  }
}

function initialRecords(node: number, length: number, committed: number, sessions: number): JournalRecord[] {
  const first = round(0);
  const owner = agentIndex(0);
  const records: JournalRecord[] = [];
  if (node === 0) records.push({ verdict: 'used', round: first, entry: entryOf(0) });
  if (node === 0 || length > 0) records.push({ verdict: 'promised', round: first, owner, entry: entryOf(0) });
  for (let e = 0; e < length; e++) {
    records.push({
      verdict: 'accepted',
      entry: entryOf(e),
      round: first,
      owner,
      decree: initialDecree(e, sessions),
    });
  }
  if (committed > 0) records.push({ verdict: 'committed', committed: entryOf(committed) });
  return records;
}
