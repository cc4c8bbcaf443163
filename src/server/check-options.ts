import { isIP } from 'node:net';
import { isHostName } from '../keys/credentials-file.js';
import { parseCalls } from '../app/calls/programs.js';
import { OptionError, timesFrom, type AgentOptions } from '../options/options.js';
import { refuseUnsafe, unsafeOptions } from '../options/unsafe-settings.js';
import { openTiebreakerStore } from '../cluster/tiebreaker/open-store.js';

/** Throws an OptionError for options that are invalid on any machine. Uses no files or ports. */
export function checkOptions(options: AgentOptions): void {
  const { witness, app, tiebreaker, backup, backup_sync } = options;
  if (witness === true && (app ?? tiebreaker) !== undefined) {
    throw new OptionError(
      '--witness: a witness runs no application and needs no tiebreaker; omit those options',
    );
  }
  timesFrom(options);
  const { start_timeout_ms = 1 } = options;
  if (!Number.isSafeInteger(start_timeout_ms) || start_timeout_ms < 1) {
    throw new OptionError(`--start-timeout-ms: ${start_timeout_ms} is not a positive whole number`);
  }
  parseCalls(options);
  checkSecurityOptions(options);
  checkHttpOptions(options);
  if (backup_sync === true && backup === undefined) {
    throw new OptionError('--backup-sync: there is no backup; add --backup-to');
  }
  if (tiebreaker !== undefined) openTiebreakerStore(tiebreaker, backup?.url);
  refuseUnsafe(...unsafeOptions(options));
}

function checkSecurityOptions({ key, app_user, tls_cert, tls_key, tls_names }: AgentOptions): void {
  const given = Object.entries({ '--tls-cert': tls_cert, '--tls-key': tls_key, '--tls-name': tls_names });
  const [flag] = given.find(([, value]) => value !== undefined) ?? [];
  if (flag !== undefined && key === undefined) {
    throw new OptionError(`${flag}: TLS requires a cluster key; add --key FILE`);
  }
  const invalid = tls_names?.find((name) => !isHostName(name) && isIP(name) === 0);
  if (invalid !== undefined) {
    throw new OptionError(`--tls-name: "${invalid}" is not a valid host name, such as db-1.example`);
  }
  if ((tls_cert === undefined) !== (tls_key === undefined)) {
    throw new OptionError('--tls-cert and --tls-key: a certificate needs its private key; pass both files');
  }
  if (app_user !== undefined && key === undefined) {
    throw new OptionError(
      '--app-user: requires --key; without a key, any local user can connect as the application',
    );
  }
}

function checkHttpOptions({ http, http_requests = false, http_names }: AgentOptions): void {
  const flag = http_requests ? '--http-requests' : http_names && '--http-name';
  if (flag !== undefined && http === undefined) {
    throw new OptionError(`${flag}: requires --http, such as --http 127.0.0.1:8001`);
  }
  const invalid = http_names?.find((name) => !isHostName(name));
  if (invalid !== undefined) {
    throw new OptionError(
      `--http-name: "${invalid}" is not a valid host name; use a name without a port, such as kv.example.com`,
    );
  }
}
