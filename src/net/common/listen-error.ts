import { errorCode } from '../../common/errors.js';
import { formatAddress, type Address } from '../../core/types/address.js';

/** A socket could not be bound. The message includes the remedy; `code` is the errno name. */
export class ListenError extends Error {
  readonly code: string;

  constructor(code: string, message: string, cause: unknown) {
    super(message, { cause });
    this.name = 'ListenError';
    this.code = code;
  }
}

/** Describes the cause and remedy of a bind error. */
function advice(code: string, address: Address): string {
  switch (code) {
    case 'EADDRINUSE':
      return (
        `another process uses port ${address.port} (EADDRINUSE). If it is an earlier run of this node, ` +
        'stop it first; otherwise free the port, or configure the cluster with another one'
      );
    case 'EADDRNOTAVAIL':
      return (
        `this machine has no network interface with the address ${address.address} (EADDRNOTAVAIL). ` +
        `Run the node on the machine that has it, or change the listen address: --listen 0.0.0.0:${address.port} uses all ` +
        'addresses of this machine. If the address of the member has changed, also run "paxosd move"'
      );
    case 'EINVAL':
      return (
        `${address.address} is not a valid listen address (EINVAL). Link-local addresses (fe80) are not supported: ` +
        'use another address of this machine'
      );
    case 'EACCES':
    case 'EPERM':
      return (
        `permission denied (${code}). Ports below 1024 need privileges: ` +
        'use a port of 1024 or above, or give the process the right to bind low ports'
      );
    case 'EMFILE':
    case 'ENFILE':
      return `no file descriptor is left (${code}). Raise the limit (ulimit -n), or stop the processes that hold them`;
    default:
      return `bind failed (${code})`;
  }
}

/** Wraps a bind error with an actionable message. */
export function listenError(error: Error, carrier: 'UDP' | 'TCP', address: Address): ListenError {
  const code = errorCode(error);
  return new ListenError(
    code,
    `cannot listen on ${carrier} ${formatAddress(address)}: ${advice(code, address)}.`,
    error,
  );
}
