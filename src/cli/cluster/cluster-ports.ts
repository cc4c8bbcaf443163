import { once } from 'node:events';
import { hasCode } from '../../common/errors.js';
import { formatAddress, type Address } from '../../index.js';
import { newUdpSocket } from '../../net/agents/udp-socket.js';
import { probePort } from '../../net/common/probe-port.js';
import { CommandFailure } from '../terminal/failure.js';
import type { NodePlan } from './cluster-layout.js';

/**
 * Fails if another process uses a port of the cluster. The ports are part of each node's identity, so a new
 * cluster must find that out before it creates its directories. Other errors are left to the nodes.
 */
export async function requireFreePorts(plans: readonly NodePlan[], is_new: boolean): Promise<void> {
  for (const { address } of plans) {
    if (!(await isTcpInUse(address)) && !(await isUdpInUse(address))) continue;
    const remedy = is_new
      ? 'Stop that process, or choose other ports with --base-port'
      : 'If this cluster is running already, use it. Otherwise stop that process, or create another cluster ' +
        'with --base-port and --data-dir';
    throw inUse(address, remedy);
  }
  for (const { http } of plans) {
    if (await isTcpInUse(http)) {
      throw inUse(http, 'Stop that process, or choose other HTTP ports with --http-base-port');
    }
  }
}

function inUse(address: Address, remedy: string): CommandFailure {
  return new CommandFailure(
    `cannot start the cluster: another process uses ${formatAddress(address)}. ${remedy}`,
  );
}

/** Connects instead of listening, because a script that waits for the port would take a listener for the node. */
async function isTcpInUse(address: Address): Promise<boolean> {
  return (await new Promise((resolve) => void probePort(address, address, resolve))) === 'listens';
}

async function isUdpInUse(address: Address): Promise<boolean> {
  const socket = newUdpSocket(address);
  const is_in_use = once(socket, 'listening').then(
    () => false,
    (error: unknown) => hasCode(error, 'EADDRINUSE'),
  );
  socket.bind(Number(address.port), address.address);
  return is_in_use.finally(() => new Promise<void>((resolve) => void socket.close(resolve)));
}
