import type { Command } from 'commander';
import type { Address } from '../../index.js';
import { readIdentity } from '../../journal/identity.js';
import { ownCredentials, setDefaultCredentials } from '../../keys/credentials.js';
import { readKeyring } from '../../keys/key-file.js';
import { isWildcard } from '../../net/common/hosts.js';
import { suggestConfig } from '../terminal/shell.js';

/** The settings of a node's file that locate the node and authorize requests to it. */
export interface NodeSettings {
  readonly dataDir?: string;
  readonly listen?: Address;
  readonly join?: readonly Address[];
  readonly http?: Address;
  readonly key?: string;
}

/**
 * Directs an administration command at the node that a file configures, with the rights of its cluster key.
 * An address or `--as` on the command line takes precedence.
 */
export async function addressNode(
  command: Command,
  path: string | undefined,
  settings: NodeSettings,
): Promise<void> {
  await useKey(command, path, settings);
  const is_status = command.name() === 'status';
  const nodes = is_status ? httpAddresses(settings) : await nodeAddress(settings);
  if (nodes.length === 0) return;
  if (is_status || command.name() === 'members') {
    if (command.args.length === 0) command.processedArgs[0] = nodes;
  } else if (command.getOptionValue('ask') === undefined) {
    command.setOptionValueWithSource('ask', nodes, 'config');
  }
}

/** Authorizes the command's requests with the file's cluster key, unless it has `--as`. */
export async function useKey(
  command: Command,
  path: string | undefined,
  { key }: NodeSettings,
): Promise<void> {
  if (key === undefined || command.getOptionValue('as') !== undefined) return;
  setDefaultCredentials(ownCredentials(await readKeyring(key), 'operate'));
  suggestConfig(path, path === undefined);
}

async function nodeAddress({ dataDir, listen, join = [] }: NodeSettings): Promise<Address[]> {
  const identity = dataDir === undefined ? undefined : await readIdentity(dataDir).catch(() => undefined);
  const own = listen ?? identity?.listen ?? identity?.self;
  return own === undefined ? join.slice(0, 1) : [connectable(own)];
}

/** A wildcard address in a file with `join` is the HTTP address of all those machines. */
function httpAddresses({ http, join = [] }: NodeSettings): Address[] {
  if (http === undefined) return [];
  if (!isWildcard(http) || join.length < 2) return [connectable(http)];
  return [...new Set(join.map(({ address }) => address))].map((address) => ({ address, port: http.port }));
}

export function connectable(listen: Address): Address {
  return isWildcard(listen) ? { ...listen, address: '127.0.0.1' } : listen;
}
