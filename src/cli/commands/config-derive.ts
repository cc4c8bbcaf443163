import type { Command } from 'commander';
import { standardError } from '../../common/output.js';
import { formatAddress, OptionError, type Address } from '../../index.js';
import { targetsOf } from '../arguments/values.js';
import { findDataDirectory } from '../derive/data-directory.js';
import { unknownKeepWarning } from '../derive/environment-files.js';
import { createFiles } from '../derive/files.js';
import { nextSteps } from '../derive/next-steps.js';
import { nodeConfig } from '../derive/node-config.js';
import { unitFiles } from '../derive/override.js';
import { findService, type Service } from '../derive/service.js';
import { undecidedSettings } from '../derive/unit-settings.js';
import { paragraph } from '../terminal/columns.js';
import { print } from '../terminal/print.js';
import { ownAddress } from './own-address.js';

interface DeriveFlags {
  readonly join?: readonly Address[];
  readonly probe?: true;
  readonly write?: true;
}

/** `paxosd config derive`: turns a running service into the files of `paxosd@.service`. */
export function addDerive(config: Command): void {
  config
    .command('derive')
    .description(
      'Print the configuration file and the systemd override that replicate a running service, with the evidence ' +
        'for each setting. Values that could be secrets are not printed.',
    )
    .argument('<service>', 'name of a systemd unit, or a pid')
    .option('--join <host:port,…>', 'node addresses of all machines, including this one', targetsOf('--join'))
    .option('--probe', 'test each port of the service for HTTP, to select the proxy mode')
    .option('--write', 'also create the files in /etc; replaces no file, and starts or stops no service')
    .action(derive);
}

async function derive(target: string, flags: DeriveFlags): Promise<void> {
  const service = await findService(target);
  const join = flags.join === undefined ? [] : await withOwnAddressFirst(flags.join, service);
  const data = findDataDirectory(service);
  const keep = data.chosen?.path;
  const config = await nodeConfig(service, data, join, flags.probe === true);
  const files = [config, ...unitFiles(service, keep)];
  const steps = await nextSteps(service, keep, join[0]);
  if (flags.write) await createFiles(files);

  for (const { path, shown } of files) print(`==> ${path} <==\n${shown}\n`);
  print('==> Next steps <==\n');
  print(
    flags.write ? 'The files were created.\n' : 'Nothing was changed. Add --write to create the files.\n',
  );
  print(`Check the points at the top of ${config.path}.\n`);
  if (config.missing.length > 0) {
    print(
      `Fill in these settings, which are unknown: ${config.missing.map(({ name }) => name).join(', ')}.\n`,
    );
  }
  if (keep === undefined) {
    print(
      'Add the "keep" directory to ReadWritePaths in the override, and create it on each machine with the same owner.\n',
    );
  }
  print(steps);
  const warning = keep === undefined ? unknownKeepWarning(service) : undefined;
  if (warning !== undefined) standardError.write(`\n${paragraph(warning, 'WARNING: ')}`);
  for (const { name, reason } of undecidedSettings(service, keep)) {
    const text =
      `${name} was not carried over exactly, so the program may fail to start after a reboot or a failover. ` +
      `Decide on it before you run these commands. ${reason}.`;
    standardError.write(`\n${paragraph(text, 'WARNING: ')}`);
  }
}

/** Only the first node of the list may create the cluster, and it must be the one with the data. */
async function withOwnAddressFirst(join: readonly Address[], { main }: Service): Promise<Address[]> {
  const own = await ownAddress({ join }).catch((error: unknown) => {
    if (!(error instanceof OptionError)) throw error;
    throw new OptionError('--join: several addresses belong to this machine. List each machine once');
  });
  if (typeof own === 'string' || !join.includes(own.self)) {
    throw new OptionError(
      '--join: no address resolves to this machine. List all machines, including this one',
    );
  }
  if (main.used_ports.includes(Number(own.self.port))) {
    throw new OptionError(
      `--join: the port of ${formatAddress(own.self)} is in use. Give the nodes a free port`,
    );
  }
  return [own.self, ...own.others];
}
