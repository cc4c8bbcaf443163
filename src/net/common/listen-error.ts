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
        `another process uses port ${address.port} there (EADDRINUSE). If it is an earlier run of this node, ` +
        'end it first; otherwise free the port, or set the cluster up on another one'
      );
    case 'EADDRNOTAVAIL':
      return (
        `this machine has no network interface with the address ${address.address} (EADDRNOTAVAIL). ` +
        `Run the node on the machine that has it, or say where it is to listen: --listen 0.0.0.0:${address.port} takes all ` +
        'addresses of this machine. If others are to find it elsewhere from now on, tell the cluster: "paxosd move"'
      );
    case 'EINVAL':
      return (
        `the system can't use ${address.address} (EINVAL). An address that begins with fe80 counts on one network only: ` +
        'name another one of this machine'
      );
    case 'EACCES':
    case 'EPERM':
      return (
        `the system does not permit it (${code}). Ports below 1024 need privileges: ` +
        'use a port of 1024 or above, or give the process the right to bind low ports'
      );
    case 'EMFILE':
    case 'ENFILE':
      return `no file descriptor is left (${code}). Raise the limit (ulimit -n), or end what holds them`;
    default:
      return `the system refused (${code})`;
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
