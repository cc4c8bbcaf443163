/** S3 credentials. No source uses the network; for an instance role, configure a command. */
import { execFile } from 'node:child_process';
import { join } from 'node:path';

import { describeError, hasCode } from '../common/errors.js';
import { pathExists } from '../common/file-io.js';
import { readLimitedFile } from '../common/limited-file.js';
import { decodeTextFile } from '../common/text-file.js';
import { splitWords } from '../process/shell-words.js';
import { StoreError } from './object-store.js';

export type Environment = Readonly<Record<string, string | undefined>>;

export interface S3Credentials {
  readonly accessKeyId: string;
  readonly secretAccessKey: string;
  readonly sessionToken?: string;
  readonly expires_ms?: number;
}

const OWN_PREFIX = 'PAXOSD_S3_';
const AWS_SECRETS = ['AWS_ACCESS_KEY_ID', 'AWS_SECRET_ACCESS_KEY', 'AWS_SESSION_TOKEN'];
const COMMAND_TIMEOUT_MS = 30_000;
/** Credentials are loaded again this often, so that a rotated file takes effect without a restart. */
const RELOAD_MS = 5 * 60_000;
/** A source may return the same credentials until they expire, and is not run for every request. */
const MIN_RELOAD_MS = 10_000;
/** Temporary credentials are replaced this long before they expire. */
const EXPIRY_MARGIN_MS = 60_000;

const hidden: Record<string, string | undefined> = {};

/** The environment of this process, including the variables that `hideCredentials` removed. */
export function storeEnvironment(): Environment {
  return { ...process.env, ...hidden };
}

/** Whether any of a node's stores is in S3. */
export function usesS3(urls: readonly (string | true | undefined)[]): boolean {
  return urls.some((url) => typeof url === 'string' && /^s3:/i.test(url));
}

/** The names of the `AWS_*` keys if the store uses them. Otherwise they belong to the program. */
export function awsSecretsOfStore(uses_s3: boolean): readonly string[] {
  const env = storeEnvironment();
  const has_own = ['ACCESS_KEY_ID', 'CREDENTIALS_FILE', 'CREDENTIALS_COMMAND'].some(
    (name) => env[OWN_PREFIX + name],
  );
  return uses_s3 && !has_own && env['AWS_ACCESS_KEY_ID'] ? AWS_SECRETS : [];
}

/**
 * Removes the store's credentials from `process.env`, which child processes inherit. Returns whether they include
 * the `AWS_*` keys.
 */
export function hideCredentials(uses_s3: boolean): boolean {
  const aws_secrets = awsSecretsOfStore(uses_s3);
  for (const name of Object.keys(process.env)) {
    if (!name.startsWith(OWN_PREFIX) && !aws_secrets.includes(name)) continue;
    hidden[name] = process.env[name];
    Reflect.deleteProperty(process.env, name);
  }
  return aws_secrets.length > 0;
}

/** Caches credentials until they are about to expire or the store rejects them. */
export class CredentialSource {
  #cached: { readonly credentials: S3Credentials; readonly until_ms: number } | undefined;
  #loading: Promise<S3Credentials> | undefined;

  constructor(
    private readonly env: Environment,
    private readonly time_ms: () => number = Date.now,
  ) {}

  get(): Promise<S3Credentials> {
    const cached = this.#cached;
    if (cached !== undefined && this.time_ms() < cached.until_ms) return Promise.resolve(cached.credentials);
    this.#loading ??= this.#reload().finally(() => (this.#loading = undefined));
    return this.#loading;
  }

  /** Call when the store has rejected credentials. Resolves to whether the source now provides others. */
  async renew(rejected: S3Credentials): Promise<boolean> {
    // The credentials stay cached as the fallback of `#reload`, because the rejection may be transient.
    if (this.#cached?.credentials === rejected) this.#cached = { credentials: rejected, until_ms: 0 };
    return JSON.stringify(await this.get()) !== JSON.stringify(rejected);
  }

  async #reload(): Promise<S3Credentials> {
    const credentials = await load(this.env).catch((error: unknown) => {
      // An outage of the issuer must not prevent a failover while the last credentials are valid.
      const last = this.#cached?.credentials;
      if (last?.expires_ms === undefined || last.expires_ms <= this.time_ms()) throw error;
      return last;
    });
    const { expires_ms = Infinity } = credentials;
    const left_ms = expires_ms - EXPIRY_MARGIN_MS - this.time_ms();
    const until_ms = this.time_ms() + Math.max(MIN_RELOAD_MS, Math.min(RELOAD_MS, left_ms));
    this.#cached = { credentials, until_ms };
    return credentials;
  }
}

function unavailable(cause: string): StoreError {
  return new StoreError(`cannot load S3 credentials: ${cause}`, 'NoCredentials', false);
}

async function load(env: Environment): Promise<S3Credentials> {
  const own = fromVariables(env, OWN_PREFIX);
  if (own !== undefined) return own;
  const { PAXOSD_S3_CREDENTIALS_FILE: file, PAXOSD_S3_CREDENTIALS_COMMAND: command, HOME: home } = env;
  const profile = env['AWS_PROFILE'] || 'default';
  if (file) return fromFile(file, profile);
  if (command) return fromCommand(command, env);
  const aws = fromVariables(env, 'AWS_');
  if (aws !== undefined) return aws;
  const shared = env['AWS_SHARED_CREDENTIALS_FILE'] || (home && join(home, '.aws', 'credentials'));
  if (shared && mayExist(shared)) return fromFile(shared, profile);
  throw unavailable(
    'none are configured. Set PAXOSD_S3_ACCESS_KEY_ID and PAXOSD_S3_SECRET_ACCESS_KEY, ' +
      'PAXOSD_S3_CREDENTIALS_FILE or PAXOSD_S3_CREDENTIALS_COMMAND',
  );
}

/** Validates the fields of any source. Errors never quote a value. */
function checked(source: string, id: unknown, secret: unknown, token: unknown): S3Credentials {
  const isValid = (value: unknown): value is string => typeof value === 'string' && /^[!-~]+$/.test(value);
  if (!isValid(id) || !isValid(secret)) {
    throw unavailable(`${source} must provide an access key ID and a secret access key, without spaces`);
  }
  if (token && !isValid(token)) throw unavailable(`${source} provides a malformed session token`);
  return { accessKeyId: id, secretAccessKey: secret, ...(isValid(token) && { sessionToken: token }) };
}

function fromVariables(env: Environment, prefix: string): S3Credentials | undefined {
  const [id, secret, token] = ['ACCESS_KEY_ID', 'SECRET_ACCESS_KEY', 'SESSION_TOKEN'].map((name) =>
    env[prefix + name]?.trim(),
  );
  if (!id && !secret) return undefined;
  return checked(`${prefix}ACCESS_KEY_ID and ${prefix}SECRET_ACCESS_KEY`, id, secret, token);
}

/**
 * If that is unknown, reading the file reports the cause. A service may have no access to its home directory
 * at all.
 */
function mayExist(path: string): boolean {
  try {
    return pathExists(path);
  } catch (error) {
    return !hasCode(error, 'EACCES');
  }
}

/** Enough for hundreds of profiles with session tokens. */
const MAX_FILE_BYTES = 1024 * 1024;

/**
 * Reads the format of `~/.aws/credentials`, also with the syntax of shell variables, or the JSON of
 * `credential_process`.
 */
async function fromFile(path: string, profile: string): Promise<S3Credentials> {
  const bytes = await readLimitedFile(path, MAX_FILE_BYTES).catch((error: unknown) => {
    throw unavailable(describeError(error));
  });
  const text = decodeTextFile(bytes, (fault) => unavailable(`${path} ${fault}`));
  if (text.trimStart().startsWith('{')) return fromJson(path, text);
  const values = new Map<string, string>();
  let section = profile;
  for (const line of text.split('\n')) {
    section = /^\s*\[\s*(.*?)\s*\]/.exec(line)?.[1] ?? section;
    const [, name, value = ''] = /^\s*(?:export\s+)?(\w+)\s*=\s*(.*?)(?:\s+[#;].*)?$/.exec(line) ?? [];
    if (name !== undefined && section === profile) {
      values.set(name.toUpperCase(), value.replace(/^(["'])(.*)\1$/, '$2'));
    }
  }
  const [id, secret, token] = AWS_SECRETS.map((name) => values.get(name));
  return checked(`profile ${profile} of ${path}`, id, secret, token);
}

function fromJson(source: string, text: string): S3Credentials {
  let fields: Record<string, unknown>;
  try {
    fields = { ...(JSON.parse(text) as object) };
  } catch {
    // The parser's message would quote the secret.
    throw unavailable(`${source} did not provide valid JSON`);
  }
  const { AccessKeyId: id, SecretAccessKey: secret, SessionToken: token, Expiration: expiration } = fields;
  const credentials = checked(source, id, secret, token);
  const expires_ms = typeof expiration === 'string' ? Date.parse(expiration) : NaN;
  return Number.isNaN(expires_ms) ? credentials : { ...credentials, expires_ms };
}

async function fromCommand(command: string, env: Environment): Promise<S3Credentials> {
  const source = 'PAXOSD_S3_CREDENTIALS_COMMAND';
  const output = await new Promise<string>((resolve, reject) => {
    const [file = '', ...words] = splitWords(command);
    execFile(file, words, { env, timeout: COMMAND_TIMEOUT_MS, killSignal: 'SIGKILL' }, (error, stdout) => {
      // The arguments and the output may contain secrets, so only the status is reported.
      if (error === null) resolve(stdout);
      else reject(new Error(error.killed ? 'timed out' : `failed with status ${error.code ?? error.signal}`));
    });
  }).catch((error: unknown) => {
    throw unavailable(`${source}: ${describeError(error)}. Run the command by hand to see its output`);
  });
  return fromJson(source, output);
}
