/**
 * `paxosd setup NAME --backup-to URL`: gives every node the credentials, an encryption key and the settings of a
 * continuous backup, and then restores that backup once.
 */
import { randomBytes } from 'node:crypto';
import { dirname } from 'node:path';
import { OptionError } from '../../../index.js';
import { storeUrl } from '../../arguments/backup-flags.js';
import { environmentFile } from '../../derive/environment.js';
import { pathsFor, section } from '../../derive/files.js';
import { quoted, setting } from '../../derive/override.js';
import { paragraph } from '../../terminal/columns.js';
import { CommandFailure } from '../../terminal/failure.js';
import { print } from '../../terminal/print.js';
import { commandLine } from '../../terminal/shell.js';
import type { Machines } from './machines.js';
import type { NodeUpdate } from './restart-executor.js';
import { rollOut, type RunOptions } from './rolling-restart.js';
import { editedConfig } from './settings.js';
import { errorIn } from './shell.js';
import { readReport, readUnit, type RemoteNode } from './remote-node.js';
import { refuseIfAny, survey } from './survey.js';
import type { FileChange } from './update-record.js';
import { waitWhile } from './waiting.js';

const ACCESS_KEY = ['PAXOSD_S3_ACCESS_KEY_ID', 'PAXOSD_S3_SECRET_ACCESS_KEY'];
const CREDENTIAL_LINE = /^PAXOSD_S3_\w+=.*\n?/gm;

const KEY_BYTES = 32;

/**
 * The errors of `paxosd backup --list` with which a node would fail too. It also fails for an empty store, and for
 * one that only the settings of the node's unit make reachable.
 */
const OTHER_BACKUP = /is encrypted with another key|is not encrypted/;
const DENIED = /InvalidAccessKeyId|SignatureDoesNotMatch|AccessDenied/;

/** The encryption of the backup. An existing one may have none. */
type Encryption = { readonly path: string; readonly text: string } | undefined;

export interface BackupRequest {
  readonly url: string;
  /** The lines for the node's environment file; undefined to retain those of the machines. */
  readonly credentials: string | undefined;
}

export function parseBackupRequest(text: string, env = process.env): BackupRequest {
  const url = storeUrl(text, '--backup-to');
  if (!url.startsWith('s3:')) {
    throw new OptionError(
      '--backup-to: expected s3://BUCKET/PREFIX. For a directory, see "Setting up a backup by hand" in docs/reference/backup.md',
    );
  }
  const given = ACCESS_KEY.filter((name) => env[name]);
  if (given.length === 0) return { url, credentials: undefined };
  if (given.length < ACCESS_KEY.length || given.some((name) => /\s/.test(env[name] ?? ''))) {
    throw new OptionError(`--backup-to: set both ${ACCESS_KEY.join(' and ')}, without white space`);
  }
  if (env['PAXOSD_S3_SESSION_TOKEN']) {
    throw new OptionError(
      '--backup-to: PAXOSD_S3_SESSION_TOKEN is set, but the nodes need an access key that does not expire',
    );
  }
  return { url, credentials: environmentFile(new Map(given.map((name) => [name, env[name] ?? '']))) };
}

/** Replaces the credentials in the text of an environment file, and retains its other lines. */
export function withCredentials(text: string, credentials: string): string {
  if (text.match(CREDENTIAL_LINE)?.join('') === credentials) return text;
  return text.replaceAll(CREDENTIAL_LINE, '').replace(/[^\n]$/, '$&\n') + credentials;
}

export async function addBackup(
  machines: Machines,
  request: BackupRequest,
  options: RunOptions,
): Promise<void> {
  const { name } = machines;
  const { url } = request;
  const { nodes } = await survey(machines);
  const operation = `back up ${name}`;
  const encryption = await encryptionOf(nodes, url, operation);
  const obstacles = await Promise.all(nodes.map((node) => storeObstacles(node, nodes, request, encryption)));
  refuseIfAny(operation, [...new Set(obstacles.flat())]);
  const updates = new Map<RemoteNode, NodeUpdate>();
  for (const node of nodes) {
    const files = await filesFor(node, request, encryption);
    if (files.length > 0) updates.set(node, { files });
  }
  const changed = [...updates.values()].flatMap(({ files }) => files.map(({ path }) => path));
  const has_new_key = changed.includes(pathsFor(name).environment);
  const key_text = accessKeyText(request, has_new_key);
  const how =
    encryption === undefined ? 'without encryption, as before' : `encrypted with ${encryption.path}`;
  const summary = `Back up continuously to ${url}, ${how}, and then test a restore. ${key_text}`;
  const has_no_backup = nodes.some(({ values }) => !values.has('backup-to') && !values.has('witness'));
  const way_back = has_no_backup
    ? `Run ${machines.setupCommand('--unset', 'backup-to', '--unset', 'backup-key', '--set', 'backup-off=true')}.`
    : 'Repeat this command with the earlier URL and access key. Revoke no access key until one of the two has succeeded.';
  await rollOut(machines, nodes, { operation, summary, updates, way_back }, options);
  await verify(nodes, url, options.timeout_ms);
  print(
    paragraph(
      has_new_key ? "Every machine now has the access key from this command's environment." : key_text,
    ),
  );
  print(keepList(name, encryption));
}

/** docs/guides/backup.md restores a cluster from exactly these. */
function keepList(name: string, encryption: Encryption): string {
  const { config, override } = pathsFor(name);
  const own_files = `${dirname(config)}/${name}.`;
  const other_key =
    encryption === undefined || encryption.path.startsWith(own_files) ? [] : [encryption.path];
  const paths = [`${own_files}*`, commandLine([dirname(override), ...other_key])].join(' ');
  const key_note = encryption === undefined ? '' : ` The backup is unreadable without ${encryption.path}.`;
  const text =
    'A restore after the loss of all machines needs your program or application with its own configuration, and the ' +
    `node's files, which include the keys.${key_note} Run this as root on one of the machines, again after each ` +
    'change of the settings or the keys, and COPY THE ARCHIVE ELSEWHERE NOW:';
  return `\n${paragraph(text)}\n  (umask 077; tar --create --absolute-names --file ${name}-setup.tar ${paths})\n`;
}

function backsUpTo({ values }: RemoteNode, url: string): boolean {
  const [current] = values.get('backup-to') ?? [];
  return current !== undefined && storeUrl(current, 'backup-to') === url;
}

/** A key is never replaced, because a backup may depend on it. That includes the key of an interrupted attempt. */
async function encryptionOf(
  nodes: readonly RemoteNode[],
  url: string,
  operation: string,
): Promise<Encryption> {
  const paths = new Set(nodes.flatMap(({ values }) => values.get('backup-key') ?? []));
  if (paths.size === 0 && nodes.some((node) => backsUpTo(node, url))) return undefined;
  const [path = pathsFor(nodes[0]?.name ?? '').backup_key] = paths;
  const texts = await Promise.all(nodes.map(({ shell }) => shell.read(path)));
  const found = new Set(texts.filter((text) => text !== undefined));
  if (paths.size > 1 || found.size > 1 || (paths.size > 0 && found.size === 0) || !path.startsWith('/')) {
    refuseIfAny(operation, [
      `The machines have different backup keys, or none at ${path}. Give them all the key of the backup, at one absolute path.`,
    ]);
  }
  const [text = `${randomBytes(KEY_BYTES).toString('hex')}\n`] = found;
  return { path, text };
}

/** Returns the sentence that says whether the machines get the access key of this command. */
export function accessKeyText(
  { credentials }: BackupRequest,
  has_changed: boolean,
  env = process.env,
): string {
  if (has_changed) return "The machines get the access key from this command's environment.";
  if (credentials !== undefined) {
    return 'The access key is not changed, because every machine already has it.';
  }
  const hint =
    env['SUDO_USER'] === undefined
      ? ''
      : ` sudo removes them, unless you run "sudo --preserve-env=${ACCESS_KEY.join()}".`;
  return `THE ACCESS KEY IS NOT CHANGED, because this command has neither ${ACCESS_KEY.join(' nor ')}.${hint}`;
}

/** Returns the command that runs `words` with the variables of `file`, as systemd reads them for the node. */
function withVariables(file: string, words: readonly string[]): string {
  const options = `--quiet --collect --pipe --property=EnvironmentFile=${file} --setenv=TMPDIR=/var/tmp`;
  return `systemd-run ${options} ${commandLine(words)}`;
}

/**
 * Tests the store with the machine's later variables and key, so that no node is restarted in vain. A node tests only
 * a store that is new to it, so other credentials for its present one must pass here.
 */
async function storeObstacles(
  node: RemoteNode,
  all: readonly RemoteNode[],
  { url, credentials }: BackupRequest,
  encryption: Encryption,
): Promise<string[]> {
  const { name, shell } = node;
  const { environment } = pathsFor(name);
  const current = (await shell.read(environment)) ?? '';
  if (credentials === undefined && current.match(CREDENTIAL_LINE) === null) {
    const hint =
      process.env['SUDO_USER'] === undefined ? '' : ', and pass them through sudo with --preserve-env';
    return [
      `${shell.host}: ${environment} has no credentials. Set ${ACCESS_KEY.join(' and ')} for this command${hint}.`,
    ];
  }
  const variables = credentials === undefined ? current : withCredentials(current, credentials);
  const is_present_store = all.every((one) => backsUpTo(one, url));
  if (is_present_store && variables === current) return [];
  await shell.run('cat > "$work/backup.env"', variables);
  await shell.run('umask 077; cat > "$work/backup.key"', encryption?.text);
  const list = withVariables('"$work/backup.env"', ['paxosd', 'backup', '--list', url]);
  const result = await shell.attempt(
    encryption === undefined ? list : `${list} --backup-key "$work/backup.key"`,
  );
  if (result.code === 0) return [];
  const cause = errorIn(result);
  if (is_present_store) return [`${shell.host}: The new credentials cannot read the backup: ${cause}`];
  if (OTHER_BACKUP.test(cause)) {
    return [
      `${url} has a backup that this cluster's key cannot read. Choose another prefix for a new backup.`,
    ];
  }
  const refusal = storeRefusal(cause);
  return refusal === undefined ? [] : [`${shell.host}: ${refusal}`];
}

/** Describes an error of `paxosd backup --list`; undefined if a node might not have it. */
export function storeRefusal(cause: string): string | undefined {
  if (cause.includes('NoSuchBucket')) return `The store has no such bucket: ${cause}`;
  return DENIED.test(cause) ? `The store rejects the access key: ${cause}` : undefined;
}

/** Returns those files that differ on the machine, with the configuration last. */
async function filesFor(
  node: RemoteNode,
  { url, credentials }: BackupRequest,
  encryption: Encryption,
): Promise<FileChange[]> {
  const { name, shell } = node;
  const { environment, store_override } = pathsFor(name);
  const variables = await shell.read(environment);
  const user = (await readUnit(shell, `paxosd@${name}`))['User'] || 'root';
  const chown = encryption && setting('ExecStartPre', `+chown ${quoted(user)} ${quoted(encryption.path)}`);
  const override = [
    '[Service]\n',
    section('The credentials of the backup.', `EnvironmentFile=${environment}`),
    section(
      'Root creates and copies the key of the backup, and the node reads it.',
      ...(chown ? [chown] : []),
    ),
  ].join('');
  const wanted: FileChange[] = [
    {
      path: environment,
      before: variables,
      after: credentials === undefined ? variables : withCredentials(variables ?? '', credentials),
      mode: 0o600,
      is_secret: true,
    },
    { path: store_override, before: await shell.read(store_override), after: override, mode: 0o644 },
  ];
  if (encryption !== undefined) {
    const { path, text } = encryption;
    wanted.unshift({ path, before: await shell.read(path), after: text, mode: 0o600, is_permanent: true });
  }
  const files = wanted.filter(({ before, after }) => before !== after);
  const edits = new Map([['backup-key', encryption === undefined ? [] : [encryption.path]]]);
  edits.set('backup-off', []);
  if (encryption !== undefined) edits.set('backup-unencrypted', []);
  if (!backsUpTo(node, url)) edits.set('backup-to', [url]);
  return [...files, ...(await editedConfig(node, edits))];
}

/** The restore runs on a follower, if there is one, with the files that a later restore would use. */
async function verify(nodes: readonly RemoteNode[], url: string, timeout_ms: number): Promise<void> {
  print('Waiting for the first upload, and then restoring it into a temporary directory.\n');
  let follower = nodes[0];
  const obstacle = await waitWhile(async () => {
    const reports = await Promise.all(nodes.map(readReport));
    follower = nodes.find((_, i) => reports[i]?.status?.role === 'follower') ?? follower;
    const backup = reports.find(({ status }) => status?.role === 'leader')?.status?.backup;
    if (backup?.url === url && backup.restorable_from_at_ms !== null) return undefined;
    return backup?.problems[0]?.text ?? 'The first upload has not finished.';
  }, timeout_ms);
  const remedy = 'The nodes keep their settings for this backup, and the same command tests it again';
  if (obstacle !== undefined || follower === undefined) {
    throw new CommandFailure(`the backup is not restorable yet. ${obstacle}\n${remedy}`);
  }
  const { config, environment } = pathsFor(follower.name);
  const result = await follower.shell.attempt(
    withVariables(environment, ['paxosd', 'backup', '--check', url, '--config', config]),
  );
  if (result.code !== 0) {
    throw new CommandFailure(
      `the test of the backup has failed on ${follower.shell.host}: ${errorIn(result)}\n${remedy}`,
    );
  }
  print(result.stdout);
}
