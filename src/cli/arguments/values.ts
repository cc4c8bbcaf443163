import { InvalidArgumentError } from 'commander';
import { MAX_AGENTS } from '../../core/types/limits.js';
import { isWildcard, isLoopback } from '../../net/common/hosts.js';
import { membersFrom, OptionError, parseAddress, type Address } from '../../index.js';

/** Returns a parser for an integer from `min` to `max`, inclusive. */
export function wholeNumber(min: number, max: number): (text: string) => number {
  return (text) => {
    const value = Number(text);
    if (/^[0-9]{1,15}$/.test(text) && value >= min && value <= max) return value;
    throw new InvalidArgumentError(`Expected an integer from ${min} to ${max}.`);
  };
}

export function addressOf(flag: string): (text: string) => Address {
  return (text) => parseAddress(text, flag);
}

/** Returns a parser for `HOST:PORT,…`. Repeating the flag appends to the list. */
export function addressesOf(flag: string): (text: string, earlier?: readonly Address[]) => Address[] {
  return (text, earlier = []) => [...earlier, ...text.split(',').map((part) => parseAddress(part, flag))];
}

/** Returns a parser for a node address. A bare port refers to 127.0.0.1. */
export function targetOf(what: string): (text: string, earlier?: readonly Address[]) => Address[] {
  return (text, earlier = []) => [
    ...earlier,
    parseAddress(/^[0-9]+$/.test(text) ? `127.0.0.1:${text}` : text, what),
  ];
}

/** Returns a parser for a comma-separated list of node addresses. Repeating the flag appends to the list. */
export function targetsOf(flag: string): (text: string, earlier?: readonly Address[]) => Address[] {
  return (text, earlier = []) => [
    ...earlier,
    ...text.split(',').flatMap((part) => targetOf(flag)(part.trim())),
  ];
}

/** Returns a parser for a member id or address. A number too large for an id is a port on 127.0.0.1. */
export function memberOf(what: string): (text: string) => number | Address {
  return (text) => {
    const is_number = /^[0-9]+$/.test(text);
    if (is_number && Number(text) <= MAX_AGENTS) return Number(text);
    if (is_number || text.includes(':')) return parseAddress(is_number ? `127.0.0.1:${text}` : text, what);
    throw new OptionError(`${what}: "${text}" is not a member id or HOST:PORT; "paxosd members" lists both`);
  };
}

/** Throws an OptionError for a wildcard or otherwise unroutable address. */
export function requireReachable(node: Address, flag: string): void {
  if (!node.address.startsWith('0.') && !isWildcard(node)) return;
  const advice =
    flag === '--listen'
      ? 'set the advertised address with --address'
      : 'use an interface address, a host name or 127.0.0.1';
  throw new OptionError(
    `${flag}: ${node.address} is not an address that other nodes can connect to; ${advice}`,
  );
}

/**
 * Returns the member list, or throws an OptionError if the members could not reach each other at these
 * addresses. `flag` is the flag that supplied `self`.
 */
export function reachableMembers(self: Address, peers: readonly Address[], flag = '--listen'): Address[] {
  const agents = membersFrom(self, peers);
  requireReachable(self, flag);
  for (const peer of peers) requireReachable(peer, '--peers');
  const near = agents.filter(isLoopback).length;
  if (near > 0 && near < agents.length) {
    throw new OptionError(
      `${flag}, --peers: loopback (127.…) and other addresses are mixed, so the nodes could not reach ` +
        'each other; give every node the address of its network interface',
    );
  }
  return agents;
}

/** Parses milliseconds, up to one day. Node.js timers overflow after 24 days. */
export const timeout = wholeNumber(1, 24 * 3600 * 1000);

/** Parses an `http://` or `https://` URL; undefined for any other text. */
export function webUrl(text: string): URL | undefined {
  return /^https?:\/\//i.test(text) && URL.canParse(text) ? new URL(text) : undefined;
}

/** Parses an entry number. Accepts thousands separators as displayed: 2,612. */
export function entryNumber(text: string): number {
  const digits = /^[0-9]{1,3}(,[0-9]{3})+$/.test(text) ? text.replaceAll(',', '') : text;
  if (/^[0-9]{1,15}$/.test(digits)) return Number(digits);
  throw new InvalidArgumentError('Expected an entry number, as shown by "paxosd members".');
}
