import { InvalidArgumentError, Option, type Command } from 'commander';
import { fchmodSync, fstatSync } from 'node:fs';
import { clientFile, isHostName, type OtherAuthority } from '../../keys/client-file.js';
import { readCertificates } from '../../keys/given-certificate.js';
import { beginRotation, finishRotation, makeKeyFile, readKeyring, revoke } from '../../keys/key-file.js';
import type { Keyring } from '../../keys/keyring.js';
import { ROLES, type Role } from '../../keys/roles.js';
import { CommandFailure } from '../terminal/failure.js';
import { print } from '../terminal/print.js';
import { commandLine, ownCommand } from '../terminal/shell.js';

const EXAMPLES = `
Examples:
  paxosd key new cluster.key                 once for a cluster
  paxosd key client billing --role write --key cluster.key > billing.client
  paxosd key rotate cluster.key              a new key beside the old one
  paxosd key rotate cluster.key --finish     the new one only
  paxosd key revoke cluster.key billing      a client that is not to be served any more
  paxosd key show cluster.key                which keys are in it, by name

Nodes are started with --key FILE, clients with --as FILE; docs/how-to/security.md has the rest.
Exit codes: 0 done, 1 failed, 2 wrong usage.`;

const KEY_FILE = 'the file with the key of a cluster';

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
    .summary('make and change the key of a cluster')
    .description(
      'Makes and changes the file that holds the key of a cluster, and makes those of its clients.',
    )
    .addHelpText('after', EXAMPLES);
  key
    .command('new')
    .description('Makes a file with a new key. Only its owner may read it.')
    .argument('<file>', 'a new file')
    .action(async (file: string) => {
      const { keys } = await makeKeyFile(file);
      print(`${file} holds the new key ${keys[0].name}\n`);
    });
  key
    .command('rotate')
    .description('Puts a new key in front of the one that a file holds. Both count until --finish.')
    .argument('<file>', KEY_FILE)
    .option('--finish', 'take the old key out')
    .action(async (file: string, { finish }: { readonly finish?: true }) => {
      print(describe(file, finish ? await finishRotation(file) : await beginRotation(file)));
    });
  key
    .command('show')
    .description('Lists what a file holds, by names: of its keys, and of clients that are revoked.')
    .argument('<file>', KEY_FILE)
    .action(async (file: string) => print(describe(file, await readKeyring(file))));
  key
    .command('revoke')
    .description('Takes back what was made for a client, in this file: each node goes by its own.')
    .argument('<file>', KEY_FILE)
    .argument('<name>', 'what the client is called')
    .action(async (file: string, name: string) => {
      await revoke(file, name);
      print(
        `${name} is revoked in ${file}. A node that goes by this file serves it no longer, within ten seconds; do the same on the ` +
          'other machines, or copy the file there\n',
      );
    });
  addClient(key);
}

function addClient(key: Command): void {
  key
    .command('client')
    .description('Prints the file that a client needs: its token, and by what it knows the nodes.')
    .argument('<name>', 'what the client is called in logs, and when it is revoked')
    .addOption(
      new Option('--role <role>', 'what it may do: app is to be the application')
        .choices(ROLES)
        .makeOptionMandatory(),
    )
    .option(
      '--ends <date>',
      'the day on which the token ends, such as 2030-12-31 (UTC); without it, never',
      dayToCome,
    )
    .requiredOption('--key <file>', KEY_FILE)
    .option(
      '--name <name>',
      'know nodes by this name in certificates of your own authority, which they were started with (--tls-cert)',
      hostName,
    )
    .option(
      '--ca <file>',
      "with --name, that authority's certificate; without it, those that the client's machine trusts",
    )
    .action(async (name: string, flags: ClientFlags) => {
      const { role, ends = 0, key: file } = flags;
      const text = clientFile(
        await readKeyring(file),
        { name, role, ends_s: ends },
        await otherAuthority(flags),
      );
      hideOutput();
      print(text);
    });
}

async function otherAuthority({ name, ca }: ClientFlags): Promise<OtherAuthority | undefined> {
  if (name !== undefined) return { name, certificates: ca === undefined ? '' : await readCertificates(ca) };
  if (ca === undefined) return undefined;
  throw new RangeError('--ca: say also by which name nodes prove themselves: --name db.example');
}

function hostName(text: string): string {
  if (isHostName(text)) return text;
  throw new InvalidArgumentError('Write the name of a host, such as db.example; addresses change.');
}

function describe(file: string, { keys, revoked }: Keyring): string {
  const [newest, ...older] = keys.map(({ name }) => name);
  const finish = commandLine([...ownCommand(), 'key', 'rotate', file, '--finish']);
  const lines = [
    `${newest}  ${older.length === 0 ? 'the only key' : 'the new key'}`,
    ...older.map((name) => `${name}  the old key, which counts until: ${finish}`),
    ...[...revoked].map((name) => `${name}  revoked`),
  ];
  return `${lines.join('\n')}\n`;
}

function dayToCome(text: string): number {
  const day_ms = /^\d{4}-\d\d-\d\d$/.test(text) ? Date.parse(text) : Number.NaN;
  const isDay = !Number.isNaN(day_ms) && new Date(day_ms).toISOString().startsWith(text);
  if (isDay && day_ms > Date.now()) return day_ms / 1000;
  throw new InvalidArgumentError('Write a day that is to come, such as 2030-12-31.');
}

/** Restricts a redirected standard output to its owner. Shells usually create the file world-readable. */
function hideOutput(): void {
  const output = fstatSync(1);
  if (!output.isFile() || (output.mode & 0o007) === 0) return;
  try {
    fchmodSync(1, 0o600);
  } catch {
    throw new CommandFailure(
      'every user of this machine may read the file that this is to be written to; name another one',
    );
  }
}
