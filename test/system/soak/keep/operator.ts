/** Mistakes that an operator makes on a replica. Each is followed by a switchover to that replica. */
import { readdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { setAsideDirectories } from '../../../../src/keep/checkout/displaced.js';
import { statePathOf } from '../../../../src/keep/fs/state-directory.js';
import { eventually, runToEnd } from '../../../support/process.js';
import type { Deployment, Machine } from './deployment.js';

/** Reads each database through a connection that stays open until SIGTERM, as in a `sqlite3` shell. */
const SHELL = `
import signal, sqlite3, sys
signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGTERM})
connections = [sqlite3.connect(path, timeout=30) for path in sys.argv[1:]]
for db in connections:
    db.execute("select count(*) from sqlite_master").fetchall()
print("open", flush=True)
signal.sigwait({signal.SIGTERM})
for db in connections:
    db.close()
`;

/** Commits to each database, as a cron job does that is installed on every machine. */
const CRON_JOB = `
import sqlite3, sys
for path in sys.argv[1:]:
    db = sqlite3.connect(path, timeout=30)
    db.executescript("create table if not exists cron (v); insert into cron values (randomblob(99999))")
    db.close()
`;

function databasesOf({ path, workload }: Machine): string[] {
  return workload.databases.map((name) => join(path, name));
}

/** The replica is ineligible until it has undone the mistake, so the command may be refused at first. */
async function switchOverTo(machine: Machine, deployment: Deployment): Promise<void> {
  const { name } = machine.node;
  let refusal: unknown;
  const attempt = async (): Promise<true | undefined> => {
    refusal = await deployment.command(machine, 'move-program', name, '--ask', name).catch(String);
    return refusal === undefined || undefined;
  };
  await eventually(`a switchover to ${name}`, attempt, { poll_ms: 1_000, seen: () => refusal });
  // The copies of the databases would otherwise count as a leak of disk space.
  for (const path of setAsideDirectories(statePathOf(machine.path))) rmSync(path, { recursive: true });
}

/** Returns the function that closes the shell, by which time its machine is the primary. */
export async function forgetShell(machine: Machine, deployment: Deployment): Promise<() => unknown> {
  const shell = deployment.all.run('shell', ['python3', '-c', SHELL, ...databasesOf(machine)]);
  await eventually('the shell', () => shell.stdout.includes('open') || undefined, {
    seen: () => shell.stderr,
  });
  await switchOverTo(machine, deployment);
  return () => shell.end('SIGTERM');
}

export async function runCronJob(machine: Machine, deployment: Deployment): Promise<void> {
  // The job may fail, because the checkout replaces the files under it.
  await runToEnd(['python3', '-c', CRON_JOB, ...databasesOf(machine)]);
  await switchOverTo(machine, deployment);
}

export async function deleteFiles(machine: Machine, deployment: Deployment): Promise<void> {
  // `rm` may fail, because the checkout restores files meanwhile.
  await runToEnd(['rm', '-rf', '--', ...readdirSync(machine.path).map((name) => join(machine.path, name))]);
  await switchOverTo(machine, deployment);
}
