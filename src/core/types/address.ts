import { agentIndex, type AgentIndex } from './ids.js';

/**
 * Where an agent is to be found: a host, and the port as a decimal string. The host is a dotted IPv4 address, an IPv6 address
 * without brackets, or a name in small letters, which is looked up.
 */
export interface Address {
  readonly address: string;
  readonly port: string;
}

const DOTTED = /^\d{1,3}(?:\.\d{1,3}){3}$/;

/** Whether this is an IPv4 address, in which form agents are named in messages. */
export function isDotted({ address }: Address): boolean {
  return DOTTED.test(address);
}

/** The 32-bit number of a dotted IPv4 address. */
function numericAddress(address: string): number {
  return address.split('.').reduce((sum, part) => sum * 256 + Number(part), 0);
}

/**
 * Order of agents: by 32-bit address, then by numeric port (spec.md, "Rounds"). Names and IPv6 addresses come after that, as
 * texts. Negative when `a` comes first.
 */
export function compareAddresses(a: Address, b: Address): number {
  return compareHosts(a, b) || Number(a.port) - Number(b.port);
}

function compareHosts(a: Address, b: Address): number {
  if (isDotted(a) && isDotted(b)) return numericAddress(a.address) - numericAddress(b.address);
  if (isDotted(a) !== isDotted(b)) return isDotted(a) ? -1 : 1;
  return a.address < b.address ? -1 : Number(a.address > b.address);
}

/** Whether both parts are the same text; ports have no leading zeros (spec.md, "Encoding"). */
export function sameAddress(a: Address, b: Address): boolean {
  return a.address === b.address && a.port === b.port;
}

/** `HOST:PORT`, as people write it; an IPv6 address stands in brackets. */
export function formatAddress({ address, port }: Address): string {
  return address.includes(':') ? `[${address}]:${port}` : `${address}:${port}`;
}

/** The index of `wanted` in the sorted list of agents, or undefined for a stranger. */
export function indexOfAddress(agents: readonly Address[], wanted: Address): AgentIndex | undefined {
  for (let i = 0; i < agents.length; i++) {
    const agent = agents[i];
    if (agent !== undefined && sameAddress(agent, wanted)) return agentIndex(i);
  }
  return undefined;
}

/** A dotted address or a name, whose last part has a letter; or an IPv6 address in brackets. */
const HOST_AND_PORT =
  /^(?:(\d{1,3}(?:\.\d{1,3}){3}|(?:[a-z0-9_-]+\.)*[0-9_-]*[a-z][a-z0-9_-]*\.?)|\[([0-9a-f:.]*:[0-9a-f:.]*)\]):(\d{1,5})$/;

/** No name is longer. */
const MAX_HOST_LENGTH = 253;

/** What `formatAddress` has written; undefined for anything else. */
export function readAddress(value: unknown): Address | undefined {
  const parts = typeof value === 'string' ? HOST_AND_PORT.exec(value) : null;
  const [, host, bracketed, port = ''] = parts ?? [];
  const address = host ?? bracketed ?? '';
  return address === '' || address.length > MAX_HOST_LENGTH ? undefined : { address, port };
}

/** No machine has such an address: the port of a name that was made of an id. */
const ID_PORT = '1';

/**
 * What names an agent in messages and records between agents, for ever: the IPv4 address that it had when the cluster began;
 * for one that had none, or was added, its id in the form of such an address (spec.md, "Member identifiers").
 */
export function nameOf(agents: readonly Address[], agent: AgentIndex): Address {
  const known = agents[agent];
  if (known !== undefined && isDotted(known)) return known;
  const id = agent + 1;
  return { address: `0.${id >> 16}.${(id >> 8) & 255}.${id & 255}`, port: ID_PORT };
}

/** Whether a name was made of an id. */
export function isNameOfId({ address, port }: Address): boolean {
  return port === ID_PORT && address.startsWith('0.');
}

/** The agent that a name stands for; undefined for a stranger's. `agents`: those that the cluster began with. */
export function indexOfName(agents: readonly Address[], name: Address): AgentIndex | undefined {
  if (!isNameOfId(name)) return indexOfAddress(agents, name);
  const agent = numericAddress(name.address) - 1;
  const known = agents[agent];
  return agent < 0 || (known !== undefined && isDotted(known)) ? undefined : agentIndex(agent);
}
