/** A node for the conformance suite: `node node.js [MUTANT…]`. Creates its data directory if necessary. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { enableMutants, type Mutant } from '../../../tools/mutants/switches.js';
import { createAgent, initialise, parseAddress } from '../../../src/index.js';

enableMutants(process.argv.slice(2) as Mutant[]);

const { PAXOS_SELF = '', PAXOS_PEERS = '', PAXOS_DIR = '' } = process.env;
const data_dir = join(PAXOS_DIR, 'data');
if (!existsSync(data_dir)) {
  const self = parseAddress(PAXOS_SELF, 'PAXOS_SELF');
  const peers = PAXOS_PEERS.split(',').map((peer) => parseAddress(peer, 'PAXOS_PEERS'));
  await initialise(data_dir, { self, agents: [self, ...peers] });
}
const agent = createAgent({ data_dir });
agent.on('failed', (error) => {
  process.stderr.write(`${error.message}\n`);
  process.exit(1);
});
await agent.start();
