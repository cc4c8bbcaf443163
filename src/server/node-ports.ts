import { nameOf, type Address } from '../core/types/address.js';
import type { AgentIndex } from '../core/types/ids.js';
import type { AgentState } from '../core/state/state.js';
import type { Clock } from '../driver/clock.js';
import type { PeerConnections, Ports } from '../driver/ports.js';
import type { AgentSocket } from '../net/agents/agent-socket.js';
import { probePort } from '../net/common/probe-port.js';
import type { LocalEndpoint } from '../net/common/hosts.js';
import { fetchLog, fetchTimeouts } from '../net/log/fetch-log.js';
import { afterTimeout } from '../common/platform.js';
import { peerAddress } from '../cluster/endpoint/listening.js';
import { listOf } from '../cluster/members/member-lists.js';
import { atNextTick } from '../common/ticks.js';

/** Placeholder address on which connections fail. */
const NOWHERE: Address = { address: '127.0.0.1', port: '1' };

export interface NodePortsOptions {
  readonly state: AgentState;
  /** This node's resolved listen address. */
  readonly here: LocalEndpoint;
  readonly clock: Clock;
  readonly socket: Pick<AgentSocket, 'flush' | 'drain'> & PeerConnections;
  readonly peers: Pick<Ports, 'send'> & { flush_ms(): number };
}

/** Connects the driver to real timers and the network. */
export function nodePorts({ state, here, clock, socket, peers }: NodePortsOptions): Ports {
  /** Returns `NOWHERE` for an agent that has left the cluster. */
  const place = (agent: AgentIndex): Address => peerAddress(state, here, agent) ?? NOWHERE;
  return {
    clock,
    after: afterTimeout,
    atNextTick,
    soon: queueMicrotask,
    random: Math.random,
    send: (to, message, alone) => peers.send(to, message, alone),
    flush: () => socket.flush(),
    connections: socket,
    drain: (done) => void socket.drain().then(done),
    queryPort: (agent, onAnswer) => probePort(here, place(agent), onAnswer),
    quorumFlush_ms: () => peers.flush_ms(),
    fetchLog: (peer, receiver) =>
      fetchLog({
        ...receiver,
        ...fetchTimeouts(state.config.leader_timeout_ms),
        self: here,
        peer: place(peer),
        name: nameOf(state.config.agents, peer),
        members: listOf(state.config),
      }),
  };
}
