/** Describes what `paxosd setup` installs, and creates that description on the first machine. */
import { realpathSync } from 'node:fs';
import { dirname } from 'node:path';
import { pathExists } from '../../common/file-io.js';
import { formatAddress, OptionError, type Address } from '../../index.js';
import { isWithin } from '../../keep/fs/paths.js';
import { isDirectory } from '../../keep/program/paths/keep-paths.js';
import { resolveLinks } from '../../keep/sqlite/paths.js';
import { findDataDirectory, isDedicated } from '../derive/data-directory.js';
import { classifyEnvironmentFiles } from '../derive/environment-files.js';
import { pathsFor, section, type DerivedFile } from '../derive/files.js';
import { newConfig, nodeConfig, type Setting } from '../derive/node-config.js';
import { quoted, setting, unitFiles } from '../derive/override.js';
import { exposedAddresses } from '../derive/ports.js';
import { preparationOf } from '../derive/preparation.js';
import type { Service } from '../derive/service.js';
import { undecidedSettings } from '../derive/unit-settings.js';
import { workingDirectoryOf } from '../derive/unit.js';
import { paragraph } from '../terminal/columns.js';
import type { Digests } from './program-files.js';

/** The files and the facts that make a machine a node of one cluster. They are the same on all machines. */
export interface Installation {
  /** The instance of `paxosd@.service`. */
  readonly name: string;
  /** Includes the configuration. The first machine has no key until `paxosd init` has run. */
  readonly files: readonly DerivedFile[];
  readonly user: string;
  readonly working_directory: string;
  /** The directories to create if they are missing, each after its parent. */
  readonly directories: readonly Directory[];
  /** Files that the node or the program needs, and that the user installs. */
  readonly required_files: readonly string[];
  /** The program's files on the machine that has exported this. Exports up to 1.0.0 omit it. */
  readonly digests?: Digests | undefined;
  /** The files that the override will evaluate, as a unit names them. Set only before that is installed. */
  readonly environment_files?: readonly string[] | undefined;
  /** The unit that the node replaces. */
  readonly replaces: string | undefined;
  /**
   * The file of `backup-key`. An export has it here and in `required_files`. An import moves it to `files`.
   */
  readonly backup_key?: DerivedFile | undefined;
}

export interface Directory {
  readonly path: string;
  readonly user: string;
  /** Undefined for the user's own group. */
  readonly group: string | undefined;
  readonly mode: number;
}

/** The settings on the command line, as they were typed. */
export interface Choices {
  readonly join: readonly Address[];
  /** An absolute path, without a final slash. */
  readonly keep: string | undefined;
  readonly settings: readonly Setting[];
  /** The ports on which the proxy listens. */
  readonly proxy_ports: readonly number[];
  /** The settings of the unit that the user has decided to drop. */
  readonly omit: readonly string[];
}

/** The service has had only this machine's disk until now, and must not be down while the others are set up. */
const SERVE_ALONE: Setting = {
  name: 'serve-alone',
  value: 'true',
  evidence:
    'The service continues on the first machine until another has joined. Afterwards this has no effect.',
};

const FIRST_UNPRIVILEGED_PORT = 1_024;

/** The template denies access to these, or replaces them with temporary ones. */
export const HIDDEN_BY_SANDBOX = /^\/(home|root|tmp|var\/tmp)(\/|$)/;

/** The working directory that `paxosd@.service` gives the instance. */
export function homeOf(name: string): string {
  return `/srv/${name}`;
}

/** Returns a directory that does not exist on any machine yet. */
export function newDirectory(path: string, user: string): Directory {
  return { path, user, group: undefined, mode: 0o750 };
}

/** Describes a program or an application that runs with the defaults of `paxosd@.service`. */
export function installationOfProgram(
  name: string,
  choices: Choices,
  used_ports: readonly number[],
): Installation {
  const { keep, join, settings, proxy_ports } = choices;
  const home = homeOf(name);
  if (keep !== undefined) {
    requireDedicated(keep);
    if (HIDDEN_BY_SANDBOX.test(resolveLinks(keep))) {
      throw new OptionError(
        `--keep: the sandbox of paxosd@.service hides ${keep}. Move the data to a directory such as ${home}/data`,
      );
    }
  }
  const outside = keep === undefined || isWithin(resolveLinks(keep), resolveLinks(home)) ? undefined : keep;
  return {
    name,
    files: [newConfig(name, join, settings, used_ports), ...accessFiles(name, outside, proxy_ports)],
    user: name,
    working_directory: home,
    directories: pathsDownTo(home, keep).map((path) => newDirectory(path, name)),
    required_files: [],
    replaces: undefined,
  };
}

/** Returns `top`, then the directories between it and `path` if it contains that, and then `path`. */
export function pathsDownTo(top: string, path: string | undefined): string[] {
  if (path === undefined || path === top) return [top];
  return isWithin(path, top) ? [...pathsDownTo(top, dirname(path)), path] : [top, path];
}

/** Describes a running service, as `config derive --probe` does. Throws if anything is left to fill in. */
export async function installationOfService(found: Service, choices: Choices): Promise<Installation> {
  const { join, settings, proxy_ports } = choices;
  const keep = choices.keep === undefined ? undefined : existingDirectory(choices.keep);
  const data =
    keep === undefined ? findDataDirectory(found) : { chosen: { path: keep, evidence: '' }, candidates: [] };
  const path = data.chosen?.path;
  const service = withoutOmitted(found, path, choices.omit);
  const config = await nodeConfig(
    service,
    data,
    join,
    true,
    join.length > 1 ? [...settings, SERVE_ALONE] : settings,
  );
  const questions = [
    ...config.missing.map(({ name, evidence }) => `Add --${name}. ${evidence}`),
    ...undecidedSettings(service, path).map(
      ({ name, reason }) => `Decide on ${name}, and then add --omit ${name}. ${reason}.`,
    ),
  ];
  if (settings.some(({ name }) => name === 'pre-start') && preparationOf(service).before_program.length > 0) {
    questions.push('Add --omit ExecStartPre, because --pre-start replaces those commands of the unit.');
  }
  if (!settings.some(({ name }) => name === 'program-port-blocked')) {
    questions.push(...exposureQuestions(service, proxy_ports));
  }
  if (questions.length > 0) {
    const list = questions.map((text) => paragraph(text, '- ')).join('');
    throw new OptionError(
      `cannot derive everything from ${found.unit?.id}. Nothing was changed.\n${list.trimEnd()}`,
    );
  }
  return {
    name: service.name,
    files: [config, ...unitFiles(service, path), ...accessFiles(service.name, undefined, proxy_ports)],
    user: service.launch.user,
    working_directory: await workingDirectoryOf(service.launch.working_directory, service.launch.user),
    directories: [],
    required_files: [],
    environment_files: classifyEnvironmentFiles(service, path).early,
    replaces: service.unit?.id,
  };
}

/** A port that the proxy takes over needs no decision: the program cannot start on it, and the set-up is undone. */
function exposureQuestions({ main }: Service, proxy_ports: readonly number[]): string[] {
  const exposed = exposedAddresses(main).filter(({ port }) => !proxy_ports.includes(Number(port)));
  const port = exposed[0]?.port;
  if (port === undefined) return [];
  return [
    `The program listens on ${exposed.map(formatAddress).join(', ')}. Clients that connect there bypass replication, and a ` +
      "failover can lose their writes. Set the program's configuration to a free port on 127.0.0.1, and give the proxy the " +
      `clients' port, as with "--front 0.0.0.0:${port}=NEW_PORT". See "Keeping the clients' port" in ` +
      'docs/guides/existing-service.md. If a firewall keeps all clients away, add --program-port-blocked instead.',
  ];
}

function existingDirectory(path: string): string {
  requireDedicated(path);
  if (pathExists(path)) return realpathSync(path);
  throw new OptionError(`--keep: ${path} does not exist. Name the directory that has the service's data`);
}

function requireDedicated(keep: string): void {
  if (pathExists(keep) && !isDirectory(keep)) {
    throw new OptionError(
      `--keep: ${keep} is not a directory. Name the directory that has all of the program's data`,
    );
  }
  if (isDedicated(resolveLinks(keep))) return;
  throw new OptionError(
    `--keep: ${keep} belongs to the system or to several programs, whose files a replica would set aside. ` +
      'Give the data a directory of its own',
  );
}

function withoutOmitted(service: Service, keep: string | undefined, omit: readonly string[]): Service {
  const { unit } = service;
  if (unit === undefined) return service;
  const undecided = undecidedSettings(service, keep).map(({ name }) => name);
  const other = omit.find((name) => name !== 'ExecStartPre' && !undecided.includes(name));
  if (other !== undefined) {
    throw new OptionError(
      `--omit: ${unit.id} has no setting ${other} that needs a decision. Remove the flag`,
    );
  }
  const assignments = unit.assignments.filter(({ name }) => !omit.includes(name));
  return { ...service, unit: { ...unit, assignments } };
}

/** Returns the drop-in that grants what the template denies, if the settings need any of it. */
function accessFiles(name: string, keep: string | undefined, proxy_ports: readonly number[]): DerivedFile[] {
  const forKeep = (key: string): string[] => (keep === undefined ? [] : [setting(key, quoted(keep))]);
  const capabilities = proxy_ports.some((port) => port < FIRST_UNPRIVILEGED_PORT)
    ? [
        'PrivateUsers=no',
        'CapabilityBoundingSet=CAP_NET_BIND_SERVICE',
        'AmbientCapabilities=CAP_NET_BIND_SERVICE',
      ]
    : [];
  if (keep === undefined && capabilities.length === 0) return [];
  const text = [
    '[Unit]\n',
    section('The replicated directory must be mounted first.', ...forKeep('RequiresMountsFor')),
    '\n[Service]\n',
    section('The replicated directory.', ...forKeep('ReadWritePaths')),
    section('The proxy listens on a port below 1024.', ...capabilities),
  ].join('');
  // systemd reads the drop-ins in the order of their names. In derived.conf, which therefore follows, a
  // service can regain all capabilities.
  return [{ path: `${dirname(pathsFor(name).override)}/access.conf`, mode: 0o644, text, shown: text }];
}
