import { connect } from 'node:net';

import type { Address } from '../../core/types/address.js';
import type { PortStatus } from '../../driver/ports.js';
import { connectFrom } from './hosts.js';
import { errorCode } from '../../common/errors.js';

/**
 * A host on the same network accepts or refuses immediately, unless it is down, partitioned or overloaded.
 */
const ANSWER_TIMEOUT_MS = 1_000;

/**
 * Tests whether an agent's TCP port is open by connecting and disconnecting. Calls back once: `listens`,
 * `refused`, or `unknown` after a timeout or any other error. Returns a function that cancels the probe.
 */
export function probePort(
  self: Address,
  peer: Address,
  onAnswer: (answer: PortStatus) => void,
  timeout_ms = ANSWER_TIMEOUT_MS,
): () => void {
  let over = false;
  const end = (): void => {
    over = true;
    clearTimeout(timer);
    socket.destroy();
  };
  const answer = (found: PortStatus): void => {
    if (over) return;
    end();
    onAnswer(found);
  };
  const timer = setTimeout(() => answer('unknown'), timeout_ms);
  const socket = connect({ host: peer.address, port: Number(peer.port), ...connectFrom(self) });
  socket.once('connect', () => answer('listens'));
  socket.on('error', (error) => answer(errorCode(error) === 'ECONNREFUSED' ? 'refused' : 'unknown'));
  return end;
}
