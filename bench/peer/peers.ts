import type { Context } from '../context.js';
import { startEtcd } from './etcd.js';
import type { Peer } from './peer.js';
import { DRAGONBOAT, HASHICORP, RaftPeer } from './raft.js';

/** The valid values of `--peer`. */
export const PEER_NAMES = ['dragonboat', 'hashicorp', 'etcd'] as const;

export type PeerName = (typeof PEER_NAMES)[number];

export function isPeerName(name: string): name is PeerName {
  return PEER_NAMES.some((known) => known === name);
}

/** Starts another system with its data in `directory`. Resolves with an error message if it is unavailable. */
export function startPeer(name: PeerName, directory: string, context: Context): Promise<Peer | string> {
  switch (name) {
    case 'dragonboat':
      return RaftPeer.start(DRAGONBOAT, directory, context);
    case 'hashicorp':
      return RaftPeer.start(HASHICORP, directory, context);
    case 'etcd':
      return startEtcd(directory);
  }
}
