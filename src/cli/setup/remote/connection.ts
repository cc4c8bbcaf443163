/**
 * A root shell on one machine, which lasts for a whole command. It is reached through the user's own `ssh`, and
 * through `sudo` if the login is not root.
 *
 * Invariants:
 *
 * - A request starts only once it has arrived completely, and then runs to its end even if the connection is lost,
 *   because its output goes to files.
 * - A password is sent only in response to the prompt of `sudo`, which reads it from the standard input. No request
 *   is sent before the root shell has announced itself, so neither can be taken for the other.
 */
import type { ChildProcessWithoutNullStreams } from 'node:child_process';
import { createInterface } from 'node:readline';
import { describeError } from '../../../common/errors.js';
import { SYSTEM_PATH } from '../../derive/unit.js';
import { CommandFailure } from '../../terminal/failure.js';
import { loginHint, type LoginContext } from './login-hints.js';

const READY = 'paxosd-ready';
const PASSWORD_PROMPT = 'paxosd-password:';

/** It has no character that fish or tcsh would interpret in single quotes. */
export const BECOME_ROOT = [
  `[ "$(id -u)" = 0 ] && echo ${READY} && exec sh`,
  `sudo -n sh </dev/null 2>/dev/null && echo ${READY} && exec sudo -n sh`,
  `exec sudo -S -p ${PASSWORD_PROMPT} sh -c "echo ${READY}; exec sh"`,
].join('; ');

/** `$work` is in memory, for small and secret files. `$bulk` is on disk. Only root can read either. */
const PROLOGUE = `export PATH=${SYSTEM_PATH}; cd /; umask 022
work=$(mktemp -d /run/paxosd-setup.XXXXXX) && bulk=$(mktemp -d /var/tmp/paxosd-setup.XXXXXX) || exit
export work bulk; trap 'rm -rf "$work" "$bulk"' EXIT; trap exit HUP PIPE TERM
`;

/** Other lines come from the user's login scripts. */
const RESULT = /paxosd-result (\d+) (\S*) (\S*)$/;

const MAX_ERROR_LENGTH = 2_000;

export interface ScriptResult {
  readonly code: number;
  readonly stdout: string;
  readonly stderr: string;
}

/** Resolves to the password for `sudo`, or to undefined if there is none. `is_retry`: it has rejected the last one. */
export type PasswordSource = (is_retry: boolean) => Promise<string | undefined>;

export class Connection {
  readonly #child: ChildProcessWithoutNullStreams;
  readonly #context: LoginContext;
  readonly #lines: AsyncIterator<string, undefined>;
  readonly #closed: Promise<unknown>;
  #errors = '';
  #is_open = false;
  /** Settles after the last request. */
  #queue: Promise<unknown> = Promise.resolve();
  /** The number of prompts for a password. */
  prompts = 0;
  has_lock = false;

  /** `child` runs `BECOME_ROOT`. */
  constructor(child: ChildProcessWithoutNullStreams, context: LoginContext) {
    this.#child = child;
    this.#context = context;
    this.#lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
    this.#closed = new Promise((resolve) => child.once('close', resolve));
    child.stderr.setEncoding('utf8').on('data', (text: string) => this.#noteError(text));
    child.on('error', (error) => this.#noteError(describeError(error)));
    // The end of the output reports a lost connection.
    child.stdin.on('error', () => undefined);
  }

  #noteError(text: string): void {
    this.#errors = (this.#errors + text).slice(-MAX_ERROR_LENGTH);
  }

  /** Resolves once the root shell accepts requests. */
  async open(password: PasswordSource, prologue = PROLOGUE): Promise<void> {
    const answerPrompt = (): void => {
      if (!this.#errors.includes(PASSWORD_PROMPT)) return;
      this.#errors = this.#errors.replace(PASSWORD_PROMPT, '');
      this.prompts++;
      void password(this.prompts > 1).then((text) => {
        if (text === undefined) this.#child.stdin.end();
        else if (!this.#is_open) this.#child.stdin.write(`${text}\n`);
      });
    };
    this.#child.stderr.on('data', answerPrompt);
    await this.#nextMatch(new RegExp(`${READY}$`));
    this.#child.stderr.off('data', answerPrompt);
    this.#is_open = true;
    this.#errors = '';
    this.#child.stdin.write(prologue);
    await this.request('true');
  }

  /** Runs a command in the root shell itself. Rejects only if the connection is lost. */
  request(command: string): Promise<ScriptResult> {
    const result = this.#queue.then(() => this.#send(command));
    this.#queue = result.catch(() => undefined);
    return result;
  }

  async #send(command: string): Promise<ScriptResult> {
    const report = 'echo "paxosd-result $? $(base64 -w0 <"$work/out") $(base64 -w0 <"$work/err")"';
    // Without its closing brace, a truncated request is a syntax error.
    this.#child.stdin.write(`{ ${command} >"$work/out" 2>"$work/err"; ${report}; }\n`);
    const [, code, stdout = '', stderr = ''] = await this.#nextMatch(RESULT);
    const decode = (text: string): string => Buffer.from(text, 'base64').toString();
    return { code: Number(code), stdout: decode(stdout), stderr: decode(stderr) };
  }

  async #nextMatch(pattern: RegExp): Promise<RegExpExecArray> {
    for (let next = await this.#lines.next(); next.done !== true; next = await this.#lines.next()) {
      const match = pattern.exec(next.value);
      if (match !== null) return match;
    }
    await this.#closed;
    throw this.#failure();
  }

  #failure(): CommandFailure {
    const { host, destination = host } = this.#context;
    const cause = this.#errors.trim() || 'the connection has ended';
    if (this.#is_open) return new CommandFailure(`cannot run commands on ${host} any more: ${cause}`);
    const via = destination === host ? '' : ` through "ssh ${destination}"`;
    const hint = loginHint(cause, this.prompts > 0, this.#context);
    return new CommandFailure(`cannot run commands on ${host}${via}: ${cause}\n${hint}`);
  }

  /** Ends a login that is still in progress, because `ssh` may be reading from the terminal. */
  cancelLogin(): void {
    if (!this.#is_open) this.#child.kill();
  }

  async close(): Promise<void> {
    this.#child.stdin.end();
    await this.#closed;
  }
}
