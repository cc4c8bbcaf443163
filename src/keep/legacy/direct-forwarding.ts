/**
 * Release 0.3.0 has no proxy tunnels. While such a node is the primary, the other nodes forward each client
 * over its own TCP connection to the primary's `--front` port (the upstream type `there` in
 * `proxy/router.ts`). The primary's output gate still applies, but these connections are not encrypted, do
 * not carry the client's endpoints, and are not drained before a switchover.
 */
import type { Log } from '../../common/logging.js';
import { formatAddress, type Address } from '../../core/types/address.js';

/** Without a cluster key a tunnel is not encrypted either, so there is no warning. */
export function warnOfPlaintextForwarding(primary: Address, has_key: boolean, log: Log): void {
  if (!has_key) return;
  const text =
    `the primary at ${formatAddress(primary)} runs an earlier release, ` +
    'so client traffic to it is not encrypted. Upgrade that node';
  log('warn', 'keep-proxy-plaintext', text);
}
