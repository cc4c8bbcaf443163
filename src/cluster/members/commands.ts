import { formatAddress, type Address } from '../../core/types/address.js';
import { idOfAgent } from '../../core/types/ids.js';
import { addressAt, otherMember } from '../../core/types/membership.js';
import type { AgentState } from '../../core/state/state.js';
import type { Identity } from '../../journal/identity.js';
import type { AgentOptions } from '../../options/options.js';

/** Expands a membership command such as `add 10.0.0.4:7001` into a complete command line for a message. */
export type CommandLine = (words: string) => string;

/**
 * Formats commands addressed to `node`. The address is explicit because the operator's machine may have no
 * node on the default port. With a key, the command also needs credentials.
 */
export function commandsVia(node: string, has_key: boolean): CommandLine {
  return (words) => {
    const [verb = ''] = words.split(' ');
    const target = verb === 'members' ? node : `--ask ${node}`;
    return `paxosd ${words} ${target}${has_key ? ' --as FILE' : ''}`;
  };
}

/** This node was removed from its cluster. */
export class RemovedError extends Error {
  override readonly name = 'RemovedError';

  /** `command` must address a remaining member. */
  constructor(member: number, address: Address, command: CommandLine) {
    super(
      `this node (member ${member}) was removed from the cluster. To rejoin, run "${command(`add ${formatAddress(address)}`)}" ` +
        "on a member's machine and create a new data directory",
    );
  }
}

/** Creates the error for a removed node. `other` is a member that can add it again. */
export function removalOf(
  { config, learner }: AgentState,
  { self }: Identity,
  { key }: Pick<AgentOptions, 'key'>,
  other = otherMember(learner.membership, config.self),
): RemovedError {
  const via = other === undefined ? 'HOST:PORT' : formatAddress(other);
  const address = addressAt(learner.membership, config.self) ?? self;
  return new RemovedError(idOfAgent(config.self), address, commandsVia(via, key !== undefined));
}
