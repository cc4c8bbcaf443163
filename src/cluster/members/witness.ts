import type { AgentState } from '../../core/state/state.js';
import { OptionError } from '../../options/options.js';

/** Throws an OptionError if this node is a witness and the only member, so that no node could ever lead. */
export function requireOtherLeader({ config, learner }: AgentState): void {
  const { voters } = learner.membership;
  if (config.is_witness !== true || voters.some((voter) => voter !== config.self)) return;
  throw new OptionError(
    '--witness: this node is the only voter, and a witness never leads. To add a witness to a cluster, ' +
      'start it with --join and an empty data directory',
  );
}
