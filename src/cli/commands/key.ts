import { InvalidArgumentError, Option, type Command } from 'commander';
import { fchmodSync, fstatSync } from 'node:fs';
import { credentialsFile, isHostName, type CustomAuthority } from '../../keys/credentials-file.js';
import { readCertificates } from '../../keys/custom-certificate.js';
import { beginRotation, finishRotation, makeKeyFile, readKeyring, revoke } from '../../keys/key-file.js';
import type { Keyring } from '../../keys/keyring.js';
import { ROLES, type Role } from '../../keys/roles.js';
import { CommandFailure } from '../terminal/failure.js';
import { print } from '../terminal/print.js';
import { commandLine, ownCommand } from '../terminal/shell.js';

const EXAMPLES = `
Examples:
  paxosd key new cluster.key                 once per cluster
  paxosd key client billing --role write --key cluster.key > billing.client
  paxosd key rotate cluster.key              add a new key and keep the old one
  paxosd key rotate cluster.key --finish     remove the old key
  paxosd key revoke cluster.key billing      revoke a client
  paxosd key show cluster.key                list the key names

Start nodes with --key FILE and clients with --as FILE. See docs/guides/security.md.
Exit codes: 0 success, 1 failed, 2 usage error.`;

const KEY_FILE = 'cluster key file';

interface ClientFlags {
  readonly role: Role;
  /** Expiry in Unix seconds. */
  readonly ends?: number;
  readonly key: string;
  readonly name?: string;
  readonly ca?: string;
}

/** `paxosd key`: manages the cluster key and client credentials. Secrets are never passed as arguments. */
export function addKey(program: Command): void {
  const key = program
    .command('key')
    .summary('manage the cluster key and client credentials')
    .description('Create and rotate the cluster key, and issue and revoke client credentials.')
    .addHelpText('after', EXAMPLES);
  key
    .command('new')
    .description('Create a key file that only its owner can read.')
    .argument('<file>', 'file to create')
    .action(async (file: string) => {
      const { keys } = await makeKeyFile(file);
      print(`${file} contains the new key ${keys[0].name}\n`);
    });
  key
    .command('rotate')
    .description('Add a new key to a key file. Both keys are valid until --finish.')
    .argument('<file>', KEY_FILE)
    .option('--finish', 'remove the old key')
    .action(async (file: string, { finish }: { readonly finish?: true }) => {
      print(describe(file, finish ? await finishRotation(file) : await beginRotation(file)));
    });
  key
    .command('show')
    .description('List the names of the keys and of the revoked clients in a key file.')
    .argument('<file>', KEY_FILE)
    .action(async (file: string) => print(describe(file, await readKeyring(file))));
  key
    .command('revoke')
    .description('Revoke the credentials of a client in a key file. Each node reads only its own file.')
    .argument('<file>', KEY_FILE)
    .argument('<name>', 'client name')
    .action(async (file: string, name: string) => {
      await revoke(file, name);
      print(
        `${name} is revoked in ${file}. Nodes that use this file reject the client within ten seconds; repeat this on the ` +
          'other machines, or copy the file there\n',
      );
    });
  addClient(key);
}

function addClient(key: Command): void {
  key
    .command('client')
    .description(
      'Print a credentials file for a client: its token and the CA certificates that verify the nodes.',
    )
    .argument('<name>', 'client name, used in logs and for revocation')
    .addOption(
      new Option(
        '--role <role>',
        'permissions of the client; monitor sees no data, and app may stream the log and register as the application',
      )
        .choices(ROLES)
        .makeOptionMandatory(),
    )
    .option(
      '--ends <date>',
      'expiry date of the token in UTC, such as 2030-12-31 (default: no expiry)',
      futureDate,
    )
    .requiredOption('--key <file>', KEY_FILE)
    .option(
      '--name <name>',
      'host name to verify in node certificates from your own CA (--tls-cert)',
      hostName,
    )
    .option('--ca <file>', "CA certificate for --name (default: the CAs that the client's machine trusts)")
    .action(async (name: string, flags: ClientFlags) => {
      const { role, ends = 0, key: file } = flags;
      const text = credentialsFile(
        await readKeyring(file),
        { name, role, ends_s: ends },
        await otherAuthority(flags),
      );
      hideOutput();
      print(text);
    });
}

async function otherAuthority({ name, ca }: ClientFlags): Promise<CustomAuthority | undefined> {
  if (name !== undefined) return { name, certificates: ca === undefined ? '' : await readCertificates(ca) };
  if (ca === undefined) return undefined;
  throw new RangeError('--ca requires the host name in the node certificates, such as --name db.example');
}

function hostName(text: string): string {
  if (isHostName(text)) return text;
  throw new InvalidArgumentError('Expected a host name such as db.example, not an IP address.');
}

function describe(file: string, { keys, revoked }: Keyring): string {
  const [newest, ...older] = keys.map(({ name }) => name);
  const finish = commandLine([...ownCommand(), 'key', 'rotate', file, '--finish']);
  const lines = [
    `${newest}  ${older.length === 0 ? 'the only key' : 'the new key'}`,
    ...older.map((name) => `${name}  the old key, valid until you run: ${finish}`),
    ...[...revoked].map((name) => `${name}  revoked`),
  ];
  return `${lines.join('\n')}\n`;
}

function futureDate(text: string): number {
  const day_ms = /^\d{4}-\d\d-\d\d$/.test(text) ? Date.parse(text) : Number.NaN;
  const is_day = !Number.isNaN(day_ms) && new Date(day_ms).toISOString().startsWith(text);
  if (is_day && day_ms > Date.now()) return day_ms / 1000;
  throw new InvalidArgumentError('Expected a future date, such as 2030-12-31.');
}

/** Restricts a redirected standard output to its owner. Shells usually create the file world-readable. */
export function hideOutput(): void {
  const output = fstatSync(1);
  if (!output.isFile() || (output.mode & 0o007) === 0) return;
  try {
    fchmodSync(1, 0o600);
  } catch {
    throw new CommandFailure(
      'cannot write credentials: the output file is world-readable and its mode cannot be changed; choose another file',
    );
  }
}
