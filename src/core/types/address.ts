import { agentIndex, idOfAgent, type AgentIndex } from './ids.js';

/**
 * An agent's host and decimal port. The host is a dotted IPv4 address, an IPv6 address without brackets, or a
 * lowercase DNS name.
 */
export interface Address {
  readonly address: string;
  readonly port: string;
}

const DOTTED = /^\d{1,3}(?:\.\d{1,3}){3}$/;

/** Whether this is an IPv4 address, the form that identifies agents in messages. */
export function isDotted({ address }: Address): boolean {
  return DOTTED.test(address);
}

/** The 32-bit number of a dotted IPv4 address. */
function numericAddress(address: string): number {
  return address.split('.').reduce((sum, part) => sum * 256 + Number(part), 0);
}

/**
 * Orders agents by 32-bit address, then by numeric port (spec.md, "Rounds"). DNS names and IPv6 addresses
 * sort after IPv4 addresses, as strings. Negative if `a` comes first.
 */
export function compareAddresses(a: Address, b: Address): number {
  return compareHosts(a, b) || Number(a.port) - Number(b.port);
}

function compareHosts(a: Address, b: Address): number {
  if (isDotted(a) && isDotted(b)) return numericAddress(a.address) - numericAddress(b.address);
  if (isDotted(a) !== isDotted(b)) return isDotted(a) ? -1 : 1;
  return a.address < b.address ? -1 : Number(a.address > b.address);
}

/** Compares as strings, which suffices because ports have no leading zeros (spec.md, "Encoding"). */
export function sameAddress(a: Address, b: Address): boolean {
  return a.address === b.address && a.port === b.port;
}

/** Formats as `HOST:PORT`, with an IPv6 address in brackets. */
export function formatAddress({ address, port }: Address): string {
  return address.includes(':') ? `[${address}]:${port}` : `${address}:${port}`;
}

/** The index of `wanted` in the sorted list of agents; undefined if it is not listed. */
export function indexOfAddress(agents: readonly Address[], wanted: Address): AgentIndex | undefined {
  for (let i = 0; i < agents.length; i++) {
    const agent = agents[i];
    if (agent !== undefined && sameAddress(agent, wanted)) return agentIndex(i);
  }
  return undefined;
}

/**
 * The host is a dotted address, a name whose last label contains a letter, or an IPv6 address in brackets.
 */
const HOST_AND_PORT =
  /^(?:(\d{1,3}(?:\.\d{1,3}){3}|(?:[a-z0-9_-]+\.)*[0-9_-]*[a-z][a-z0-9_-]*\.?)|\[([0-9a-f:.]*:[0-9a-f:.]*)\]):(\d{1,5})$/;

/** The length limit of a DNS name. */
const MAX_HOST_LENGTH = 253;

/** Parses the output of `formatAddress`; undefined for anything else. */
export function readAddress(value: unknown): Address | undefined {
  const parts = typeof value === 'string' ? HOST_AND_PORT.exec(value) : null;
  const [, host, bracketed, port = ''] = parts ?? [];
  const address = host ?? bracketed ?? '';
  return address === '' || address.length > MAX_HOST_LENGTH ? undefined : { address, port };
}

/** The port of an identifier derived from a member id. No real node has such an address. */
const ID_PORT = '1';

/**
 * The permanent identifier of an agent in peer messages and journal records: its IPv4 address when the
 * cluster was founded. An agent that had none, or was added later, uses its id encoded as such an address
 * (spec.md, "Member identifiers").
 */
export function nameOf(agents: readonly Address[], agent: AgentIndex): Address {
  const known = agents[agent];
  if (known !== undefined && isDotted(known)) return known;
  const id = idOfAgent(agent);
  return { address: `0.${id >> 16}.${(id >> 8) & 255}.${id & 255}`, port: ID_PORT };
}

/** Whether an identifier was derived from a member id. */
export function isNameOfId({ address, port }: Address): boolean {
  return port === ID_PORT && address.startsWith('0.');
}

/** The inverse of `nameOf`; undefined for an unknown identifier. `agents` are the founding members. */
export function indexOfName(agents: readonly Address[], name: Address): AgentIndex | undefined {
  if (!isNameOfId(name)) return indexOfAddress(agents, name);
  const agent = numericAddress(name.address) - 1;
  const known = agents[agent];
  return agent < 0 || (known !== undefined && isDotted(known)) ? undefined : agentIndex(agent);
}
