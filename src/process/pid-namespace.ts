/**
 * Runs the `/init` of s6-overlay 3 as process 1 of a nested PID namespace. It refuses to run with another pid, and at
 * its shutdown it kills every process that it can see. The container's own process 1 cannot be used, because the node
 * must outlive the program and start it again.
 *
 * The node stays in the outer namespace, where `/proc` shows the program's processes under outer pids, so pausing,
 * killing and the capture work as for any program. The program gets a `/proc` of its own, because `pidof` and its like
 * would otherwise return outer pids, which name other processes inside.
 */
import { execFile } from 'node:child_process';
import { readFileSync, statSync } from 'node:fs';
import { constants } from 'node:os';
import { promisify } from 'node:util';
import { describeError, hasCode } from '../common/errors.js';
import { printable } from '../common/logging.js';
import { unlessInaccessible } from '../common/path-errors.js';
import { SHELL, utility } from '../common/utilities.js';

export interface Invocation {
  readonly file: string;
  readonly args: readonly string[];
}

/** The user and the group as which a process runs. */
export interface Identity {
  readonly uid: number;
  readonly gid: number;
}

/** Its `/init` ends by executing this program. That of s6-overlay 2 does not, and runs with any pid. */
const S6_OVERLAY_INIT = /^exec s6-overlay-suexec\b/m;

/** The last step of an entrypoint that wraps `/init`. An indented one is conditional, often on being process 1. */
const EXEC_INIT = /^exec (\/\S*init)(?:\s|$)/m;

/** A larger file is not an entrypoint script. */
const MAX_SCRIPT_BYTES = 64 * 1024;

const CAP_SYS_ADMIN = 21n;

/** Whether `file` is the `/init` of s6-overlay 3, or a script that always executes it. */
export function needsPidNamespace(file: string): boolean {
  const script = readScript(file);
  const wrapped = EXEC_INIT.exec(script)?.[1];
  return S6_OVERLAY_INIT.test(wrapped === undefined ? script : readScript(wrapped));
}

/** Returns an empty string for any other file. */
function readScript(file: string): string {
  const text = unlessInaccessible(() => {
    const stats = statSync(file);
    return stats.isFile() && stats.size <= MAX_SCRIPT_BYTES ? readFileSync(file, 'latin1') : '';
  }, '');
  return text.startsWith('#!') ? text : '';
}

/** `unshare` stays outside as the parent of process 1, and exits with its code. */
export function inNewNamespace({ file, args }: Invocation): Invocation {
  return { file: utility('unshare'), args: ['-p', '-f', '--mount-proc', '--', file, ...args] };
}

/** The processes through which a namespace can be entered. */
export interface PidNamespace {
  /** `unshare` has the mounts of the namespace, and unlike process 1 it stays in the node's working directory. */
  readonly parent_pid: number;
  readonly init_pid: number;
}

/** Runs a command beside the program, so that the pids in the program's files are valid for it. */
export function inNamespace(
  namespace: PidNamespace,
  { file, args }: Invocation,
  user?: Identity,
): Invocation {
  // Entering the mounts resets the root directory, which would take the command out of the node's chroot.
  const target = [`-t${namespace.parent_pid}`, '-m', '-r', '-w', `-p/proc/${namespace.init_pid}/ns/pid`];
  const identity = user === undefined ? [] : [`-S${user.uid}`, `-G${user.gid}`];
  return { file: utility('nsenter'), args: [...target, ...identity, '--', file, ...args] };
}

/** The kernel discards a signal to process 1 unless that has a handler, or blocks it to read it from a descriptor. */
export function acceptsSignal(pid: number, name: NodeJS.Signals): boolean {
  const bit = BigInt(constants.signals[name] - 1);
  try {
    return ['SigCgt', 'SigBlk'].some((field) => hasStatusBit(pid, field, bit));
  } catch {
    return false;
  }
}

function hasStatusBit(pid: number, field: string, bit: bigint): boolean {
  const status = readFileSync(`/proc/${pid}/status`, 'latin1');
  const mask = new RegExp(`^${field}:\\s*(\\w+)`, 'm').exec(status)?.[1] ?? '0';
  return ((BigInt(`0x${mask}`) >> bit) & 1n) === 1n;
}

/** The privileges of a process do not change, so one successful test is enough. */
let can_create = false;

/** Returns why this node cannot create the namespace for `file`, with the remedy; undefined if it can. */
export async function namespaceFault(file: string): Promise<string | undefined> {
  if (can_create) return undefined;
  const test = inNewNamespace({ file: SHELL, args: ['-c', ':'] });
  try {
    await promisify(execFile)(test.file, test.args);
    can_create = true;
    return undefined;
  } catch (error) {
    return `${printable(file)} starts s6-overlay, which must be process 1 of its own PID namespace, but ${causeOf(error)}`;
  }
}

function causeOf(error: unknown): string {
  if (hasCode(error, 'ENOENT')) return '"unshare" is not on PATH. Install util-linux';
  if (!hasStatusBit(process.pid, 'CapEff', CAP_SYS_ADMIN)) {
    const user = process.geteuid?.() === 0 ? '' : ', and run it as root';
    return `this node lacks CAP_SYS_ADMIN. Give the container "cap_add: [SYS_ADMIN]"${user}`;
  }
  const cause = `creating one failed (${printable(describeError(error).trim().split('\n').at(-1) ?? '')})`;
  const profile = unlessInaccessible(() => readFileSync('/proc/self/attr/current', 'latin1'), '');
  return profile.includes('(enforce)')
    ? `${cause} under AppArmor. Give the container "security_opt: [apparmor=unconfined]"`
    : cause;
}
