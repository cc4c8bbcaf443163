/**
 * The rule by which empty nodes create a cluster with `--auto-init` (spec.md, "Automatic initialization").
 *
 * Each empty data directory has a random volume id. A node polls all other listed nodes. If all are empty, it
 * proposes their ids as the founders. If a later poll shows that all propose the same founders, it
 * initializes its directory.
 *
 * One poll is not enough, because its responses come from different moments. Between two of them, a cluster
 * may have been created and one of its volumes lost.
 *
 * Two nodes cannot both see unanimity for different proposals. If A saw its own proposal at B, that was before
 * B made its final one. B polled A afterwards, and so found A's final proposal, a running node or no response.
 */

/** The response of a node that waits with an empty data directory. */
export interface EmptyNode {
  readonly state: 'empty';
  readonly self: string;
  /** The addresses of its `--join` list, in the order of member ids. */
  readonly members: readonly string[];
  readonly volume: string;
  /**
   * The volume ids of `members`, from its latest poll that found all of them empty. Empty before that poll.
   */
  readonly proposal: readonly string[];
}

/** The response of a member of a cluster. */
export interface RunningNode {
  readonly state: 'running';
  /** The addresses with which the cluster was created. */
  readonly members: readonly string[];
  /** The volume ids of the founders that are still members, as far as this node has recorded them. */
  readonly founders: readonly string[];
}

export type PollResponse = EmptyNode | RunningNode | { readonly state: 'unknown'; readonly reason: string };

export type FoundingStep =
  | { readonly action: 'wait'; readonly reason: string }
  | { readonly action: 'propose' | 'initialise'; readonly founders: readonly string[] }
  /** A cluster exists that this volume did not found, so the rules of `--join` apply. */
  | { readonly action: 'join' };

/**
 * Decides on one poll. `responses` has an element for each of `own.members`, including this node. The caller
 * must send the requests after it has completed the previous step, and must never reuse a response.
 */
export function nextFoundingStep(own: EmptyNode, responses: readonly PollResponse[]): FoundingStep {
  const running = responses.filter((response) => response.state === 'running');
  const own_index = own.members.indexOf(own.self);
  const cofounder = running.find(
    ({ members, founders }) => isSameList(members, own.members) && founders[own_index] === own.volume,
  );
  if (cofounder !== undefined) return { action: 'initialise', founders: cofounder.founders };
  if (running.length > 0) return { action: 'join' };

  const problems = own.members.flatMap((member, i) => problemAt(member, responses[i], own) ?? []);
  if (problems.length > 0) return { action: 'wait', reason: problems.join('; ') };

  const nodes = responses.filter((response) => response.state === 'empty');
  const founders = nodes.map(({ volume }) => volume);
  if (new Set(founders).size < founders.length) {
    const reason = 'two nodes share a data directory or have copies of one. Give each a new --data-dir';
    return { action: 'wait', reason };
  }
  if (!isSameList(own.proposal, founders)) return { action: 'propose', founders };

  const undecided = nodes.filter(({ proposal }) => !isSameList(proposal, founders)).map(({ self }) => self);
  if (undecided.length === 0) return { action: 'initialise', founders };
  const reason = `no confirmation from ${undecided.join(', ')} yet. If this persists, read the log there`;
  return { action: 'wait', reason };
}

/** Returns the reason why the response does not show that `member` is empty and has this node's list. */
function problemAt(member: string, response: PollResponse | undefined, own: EmptyNode): string | undefined {
  if (response?.state === 'unknown') return response.reason;
  if (response?.state !== 'empty') return `${member} has not reported an empty data directory`;
  if (response.self !== member) {
    return `${member} leads to the node ${response.self}. List each node once, under the same name on all nodes`;
  }
  if (!isSameList(response.members, own.members)) {
    return `${member} has another --join list, ${response.members.join(',')}. Use the same list on all nodes`;
  }
  return undefined;
}

function isSameList(one: readonly string[], other: readonly string[]): boolean {
  return one.length === other.length && one.every((item, i) => item === other[i]);
}
