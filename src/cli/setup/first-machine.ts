/** Checks the command line of the first machine, and finds the installation that it asks for. */
import { resolve } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import type { Command } from 'commander';
import { pathExists, readWholeText } from '../../common/file-io.js';
import { formatAddress, OptionError, type Address } from '../../index.js';
import { isLoopback } from '../../net/common/hosts.js';
import { ownAddress } from '../commands/own-address.js';
import { startOptions, type StartFlags } from '../commands/start.js';
import { pathsFor } from '../derive/files.js';
import { openDecisions, type Setting } from '../derive/node-config.js';
import { usedPorts } from '../derive/running-process.js';
import { findService, instanceName } from '../derive/service.js';
import { CommandFailure } from '../terminal/failure.js';
import { parseConfiguration, parseTyped, type Configuration } from './configuration.js';
import {
  installationOfProgram,
  installationOfService,
  type Choices,
  type Installation,
} from './installation.js';
import { requireSystemd } from './machine.js';
import { readInstallation } from './transfer.js';

/** The name also becomes that of a user. */
const NEW_NAME = /^[a-z][a-z\d_-]{0,31}$/;

function isService(target: string): boolean {
  return target.endsWith('.service');
}

/** Returns the instance name for the command's argument. */
export function nameFor(target: string): string {
  const name = instanceName(target);
  if (name === target || isService(target)) return name;
  throw new OptionError(
    `setup: "${target}" is not a valid name. Use letters, digits and "-", or the full name of a unit, such as radicale.service`,
  );
}

export async function firstInstallation(
  program: Command,
  target: string,
  typed: readonly Setting[],
  omit: readonly string[],
): Promise<Installation> {
  const name = nameFor(target);
  const given = parseTyped(program, typed);
  const { join, keep: [keep] = [], front = [] } = given.flags;
  if (join === undefined) {
    throw new OptionError(
      '--join: missing. List the node addresses of all machines, or use --import on a further one',
    );
  }
  if (isService(target)) checkServiceFlags(given.flags);
  else await checkProgramFlags(name, given.flags, omit);
  await requireFirst(join);
  await requireSystemd(name);
  if (pathExists(pathsFor(name).config)) return earlierInstallation(program, target, given, omit);
  const choices: Choices = {
    join,
    keep: keep === undefined ? undefined : resolve(keep),
    settings: typed.filter((setting) => setting.name !== 'join'),
    proxy_ports: front.map(({ listen }) => Number(listen.port)),
    omit,
  };
  if (!isService(target)) return installationOfProgram(name, choices, usedPorts());
  return installationOfService({ ...(await findService(target)), name }, choices);
}

function checkServiceFlags({ app }: StartFlags): void {
  if (app === undefined) return;
  throw new OptionError('--app: cannot replace a service. Give the application a name without ".service"');
}

async function checkProgramFlags(name: string, flags: StartFlags, omit: readonly string[]): Promise<void> {
  if (flags.run === undefined && flags.app === undefined) {
    throw new OptionError(
      `setup: name the program with --run, or the application with --app. For a running service, write ${name}.service`,
    );
  }
  if (!NEW_NAME.test(name)) {
    throw new OptionError(
      `setup: "${name}" cannot be the name of a user. Start with a letter, and use at most 32 lowercase characters`,
    );
  }
  if (omit.length > 0) throw new OptionError(`--omit: applies only to a service, such as ${name}.service`);
  const { data: dataDir, key } = pathsFor(name);
  await startOptions({ ...flags, dataDir, key });
}

/** The same command on every machine must not create several clusters. */
async function requireFirst(join: readonly Address[]): Promise<void> {
  const own = await ownAddress({ join }).catch((error: unknown) => {
    if (!(error instanceof OptionError)) throw error;
    throw new OptionError('--join: several addresses belong to this machine. List each machine once');
  });
  if (typeof own !== 'string' && own.self === join[0]) {
    if (!isLoopback(own.self) || own.others.length === 0) return;
    throw new OptionError(
      `--join: the other machines cannot reach the loopback address ${formatAddress(own.self)}. ` +
        'List this machine by the address or the name that they use for it',
    );
  }
  throw new OptionError(
    '--join: the first address must be that of this machine, whose data the cluster starts with. ' +
      'On the other machines, use --import',
  );
}

/** Continues a set-up that has written its files. They must be those that the command line asks for. */
async function earlierInstallation(
  program: Command,
  target: string,
  given: Configuration,
  omit: readonly string[],
): Promise<Installation> {
  const name = nameFor(target);
  const { config } = pathsFor(name);
  const text = await readWholeText(config);
  const undecided = openDecisions(text).find((setting) => !omit.includes(setting));
  if (undecided !== undefined) {
    throw new OptionError(
      `cannot set up ${name}: ${config} asks for a decision on ${undecided}. Nothing was changed. ` +
        `Decide on it, and then add --omit ${undecided}`,
    );
  }
  const stored = await parseConfiguration(program, name);
  const changed = given.settings.find(({ option, value }) => {
    const stored_value = stored.settings.find((setting) => setting.option === option)?.value;
    // A derived file adds the program's pid files.
    if (option.name() === 'keep-ignore') {
      return !(value as string[]).every((pattern) => stored.flags.keepIgnore?.includes(pattern));
    }
    return !isDeepStrictEqual(value, stored_value);
  });
  if (changed !== undefined) {
    throw new CommandFailure(
      `cannot set up ${name}: ${config} exists, and its "${changed.option.name()}" differs from the command line. ` +
        `Nothing was changed. To change a setting, use --set`,
    );
  }
  const installation = await readInstallation(name, stored.flags);
  if (isService(target) && installation.replaces === undefined) {
    throw new CommandFailure(
      `cannot set up ${name}: ${config} exists, but was not derived from ${target} by this release. ` +
        'Nothing was changed. If no node needs it, move it away together with its override',
    );
  }
  return installation;
}
