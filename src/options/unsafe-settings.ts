/**
 * Refuses settings that would lose or expose data, unless the user has chosen that explicitly.
 *
 * All reasons are reported together, so that one run of `paxosd config check` names every setting that needs a
 * change before an upgrade.
 */
import { formatAddress, type Address } from '../core/types/address.js';
import { isLoopback } from '../net/common/hosts.js';
import { OptionError, type AgentOptions } from './options.js';

/** Throws an OptionError with one line for each reason that is defined. */
export function refuseUnsafe(...reasons: readonly (string | undefined)[]): void {
  const found = new Set(reasons.filter((reason) => reason !== undefined));
  if (found.size > 0) throw new OptionError([...found].join('\n'));
}

/** Returns a reason for each unsafe option. Uses no files or ports. */
export function unsafeOptions(options: AgentOptions): (string | undefined)[] {
  return [whyExposed(options, options.listen, options.http), whyUnencrypted(options)];
}

/** A key is never generated here, because it would be lost together with the machines. */
function whyUnencrypted({ backup }: AgentOptions): string | undefined {
  if (backup === undefined || backup.key_file || backup.unencrypted === true) return undefined;
  if (!/^s3:/i.test(backup.url)) return undefined;
  return (
    '--backup-to: access to the bucket would suffice to read all data. Add --backup-key FILE, with a key from ' +
    '"openssl rand -hex 32". An existing unencrypted backup then needs a new prefix; to continue it, add --backup-unencrypted'
  );
}

/** Returns why a node must not listen on these addresses. Without a key, it serves every client that connects. */
export function whyExposed(
  { key, insecure }: Pick<AgentOptions, 'key' | 'insecure'>,
  ...addresses: readonly (Address | undefined)[]
): string | undefined {
  const exposed = addresses.find((address) => address !== undefined && !isLoopback(address));
  if (exposed === undefined || key !== undefined || insecure === true) return undefined;
  return (
    `${formatAddress(exposed)} is reachable from other machines, which could read and change the data of a ` +
    'node without a key. Pass --key FILE (create it with "paxosd key new"), or --insecure on a trusted network. ' +
    'If other members run without a key, first see "Adding a key to a running cluster" in docs/guides/security.md'
  );
}
