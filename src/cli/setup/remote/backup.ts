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
import { readReport, readUnit, refuseIfAny, survey, type RemoteNode } from './survey.js';
import type { FileChange } from './update-record.js';
import { waitWhile } from './waiting.js';

const ACCESS_KEY = ['PAXOSD_S3_ACCESS_KEY_ID', 'PAXOSD_S3_SECRET_ACCESS_KEY'];
const CREDENTIAL_LINE = /^PAXOSD_S3_\w+=.*\n?/gm;

const KEY_BYTES = 32;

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
  const obstacles = await Promise.all(nodes.map((node) => credentialObstacles(node, nodes, request)));
  refuseIfAny(operation, obstacles.flat());
  const updates = new Map<RemoteNode, NodeUpdate>();
  for (const node of nodes) {
    const files = await filesFor(node, request, encryption);
    if (files.length > 0) updates.set(node, { files });
  }
  const how =
    encryption === undefined ? 'without encryption, as before' : `encrypted with ${encryption.path}`;
  const summary = `Back up continuously to ${url}, ${how}, and then test a restore.`;
  await rollOut(nodes, { operation, summary, updates }, options);
  await verify(nodes, url, options.timeout_ms);
  const { config, key, variables, override } = pathsFor(name);
  print(
    `\n${paragraph('A restore after the loss of all machines needs the URL, the access key and these files. COPY THEM ELSEWHERE NOW:')}\n`,
  );
  if (encryption !== undefined) print(`  ${encryption.path} (the backup is unreadable without it)\n`);
  print(`  ${config}\n  ${key}\n`);
  print(`  ${dirname(override)} and ${variables}, if they exist\n`);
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

/** A node tests only a store that is new to it, so other credentials for its present one are tested here. */
async function credentialObstacles(
  node: RemoteNode,
  all: readonly RemoteNode[],
  { url, credentials }: BackupRequest,
): Promise<string[]> {
  const { name, shell } = node;
  const { config, environment } = pathsFor(name);
  const current = (await shell.read(environment)) ?? '';
  if (credentials === undefined) {
    if (current.match(CREDENTIAL_LINE) !== null) return [];
    return [
      `${shell.host}: ${environment} has no credentials. Set ${ACCESS_KEY.join(' and ')} for this command.`,
    ];
  }
  if (withCredentials(current, credentials) === current || !all.every((one) => backsUpTo(one, url))) {
    return [];
  }
  const list = commandLine(['paxosd', 'backup', '--list', url, '--config', config]);
  const result = await shell.attempt(`set -a; eval "$(cat)"; ${list}`, credentials);
  return result.code === 0
    ? []
    : [`${shell.host}: The new credentials cannot read the backup: ${errorIn(result)}`];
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
  const remedy = 'The nodes keep the new settings. Repeat this command to test the backup again';
  if (obstacle !== undefined || follower === undefined) {
    throw new CommandFailure(`the backup is not restorable yet. ${obstacle}\n${remedy}`);
  }
  const { config, environment } = pathsFor(follower.name);
  const in_unit = [
    'systemd-run',
    '--quiet',
    '--collect',
    '--pipe',
    `--property=EnvironmentFile=${environment}`,
    '--setenv=TMPDIR=/var/tmp',
  ];
  const result = await follower.shell.attempt(
    commandLine([...in_unit, 'paxosd', 'backup', '--check', url, '--config', config]),
  );
  if (result.code !== 0) {
    throw new CommandFailure(
      `the test of the backup has failed on ${follower.shell.host}: ${errorIn(result)}\n${remedy}`,
    );
  }
  print(result.stdout);
}
