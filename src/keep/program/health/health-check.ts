/**
 * Repeats the user's health check, an HTTP request or a command, during one run of the program, from the time
 * that it listens. After the first pass, `settings.failures` consecutive failures make `has_failed` true for
 * this run.
 *
 * Replication must not make a healthy program fail. The request therefore bypasses the proxy and its output
 * gate, and a failure does not count if this node paused the program during the check or is stopping it.
 */
import { once } from 'node:events';
import { request, type IncomingMessage } from 'node:http';
import { connect, type Socket } from 'node:net';
import { finished } from 'node:stream/promises';
import { setTimeout as pause } from 'node:timers/promises';
import { connect as connectTls } from 'node:tls';
import { describeError } from '../../../common/errors.js';
import { printable, type Log } from '../../../common/logging.js';
import { checkCommand } from '../../../process/app-command.js';
import { AppPipes } from '../../../process/app-pipes.js';
import { formatProxyHeader } from '../../proxy/proxy-protocol.js';
import type { HealthCheckSettings, HttpCheck } from '../process/supervision.js';
import { commandOptions, type Program } from '../process/supervisor.js';

/** The longest interval between checks until the first one passes, because clients are waiting. */
const STARTING_INTERVAL_MS = 250;

/** The length of a failed command's output that is reported. */
const MAX_OUTPUT_LENGTH = 200;

/** Only a lower status passes. A redirect does, as in HAProxy and Kubernetes. */
const FIRST_ERROR_STATUS = 400;

export interface HealthCheckOptions {
  readonly settings: HealthCheckSettings;
  readonly program: Pick<
    Program,
    'is_suspended' | 'is_ending' | 'suspensions' | 'startCommand' | 'inContext'
  >;
  /** The loopback address at which the program listens. */
  readonly host: string;
  readonly log: Log;
  readonly onChange: () => void;
}

export class HealthCheck {
  readonly #options: HealthCheckOptions;
  readonly #ended = new AbortController();
  has_passed = false;
  /** The number of consecutive failures since the last pass. */
  failures = 0;
  /** Why the last check failed; undefined if it passed. */
  error: string | undefined;

  constructor(options: HealthCheckOptions) {
    this.#options = options;
    void this.#repeat();
  }

  /** Final for this run. Failures before the first pass count towards the start timeout instead. */
  get has_failed(): boolean {
    return this.failures >= this.#options.settings.failures;
  }

  end(): void {
    this.#ended.abort();
  }

  async #repeat(): Promise<void> {
    const { settings, program } = this.#options;
    const { signal } = this.#ended;
    const isOver = (): boolean => signal.aborted || this.has_failed;
    while (!isOver()) {
      const { suspensions, is_suspended } = program;
      if (!is_suspended) {
        const error = await this.#checkOnce();
        // The program is not at fault if this node paused it meanwhile, or is stopping it.
        const is_excused = error !== undefined && (program.suspensions !== suspensions || program.is_ending);
        if (!isOver() && !is_excused) this.#record(error);
      }
      const wait_ms = this.has_passed
        ? settings.interval_ms
        : Math.min(settings.interval_ms, STARTING_INTERVAL_MS);
      await pause(wait_ms, undefined, { ref: false });
    }
  }

  #record(error: string | undefined): void {
    const { settings, log, onChange } = this.#options;
    this.error = error;
    if (error === undefined) {
      if (this.failures > 0) log('info', 'keep-healthy', 'the health check passes again');
      this.has_passed = true;
      this.failures = 0;
    } else if (this.has_passed) {
      this.failures++;
      log(
        'warn',
        'keep-check-failed',
        `health check failed (${this.failures} of ${settings.failures}): ${error}`,
      );
    }
    onChange();
  }

  /** Returns why the check failed, or undefined. */
  async #checkOnce(): Promise<string | undefined> {
    const { target, timeout_ms } = this.#options.settings;
    const name = target.type === 'http' ? `GET ${target.path}` : target.command;
    const check = new AbortController();
    const abort = (): void => check.abort();
    const timer = setTimeout(abort, timeout_ms);
    this.#ended.signal.addEventListener('abort', abort);
    const error = await (
      target.type === 'http'
        ? get(target, this.#options.host, check.signal)
        : this.#run(target.command, check.signal)
    ).catch((thrown: unknown) => `failed: ${describeError(thrown)}`);
    clearTimeout(timer);
    this.#ended.signal.removeEventListener('abort', abort);
    if (check.signal.aborted) return `${name} did not finish within ${timeout_ms} ms`;
    return error && `${name} ${error}`;
  }

  async #run(command: string, signal: AbortSignal): Promise<string | undefined> {
    const { program, log } = this.#options;
    const checked = await checkCommand(program.inContext(commandOptions(command, '--health-command')));
    if (!checked.ok) throw new Error(checked.text);
    let output = '';
    const pipes = await AppPipes.open(log, {
      take: (stream) =>
        stream
          .setEncoding('utf8')
          .on('data', (text: string) => (output = (output + text).slice(-MAX_OUTPUT_LENGTH)))
          .on('error', () => undefined),
    });
    if (signal.aborted) {
      pipes.drop();
      signal.throwIfAborted();
    }
    const started = program.startCommand({ ...checked, pipes });
    signal.addEventListener('abort', () => started.kill());
    const { code, reason } = await started.exited;
    if (code === 0) return undefined;
    await started.drained;
    const last = output.trim().split('\n').at(-1) ?? '';
    return last === '' ? reason : `${reason}: ${printable(last, MAX_OUTPUT_LENGTH)}`;
  }
}

/** Connects to the program directly, so that a delay of replication does not count against it. */
async function get(check: HttpCheck, host: string, signal: AbortSignal): Promise<string | undefined> {
  const place = { host: check.host ?? host, port: check.port };
  const plain = connect({ ...place, signal }).on('error', () => undefined);
  try {
    await once(plain, 'connect');
    const { proxy_version, host_header } = check;
    if (proxy_version !== undefined) {
      const ends = {
        address: place.host,
        port: plain.localPort ?? 0,
        local_address: place.host,
        local_port: place.port,
      };
      await new Promise((resolve) => plain.write(formatProxyHeader(proxy_version, ends), resolve));
    }
    // The certificate is for the public name, and the connection does not leave this machine.
    const servername = /^[a-z][^:]*/i.exec(host_header ?? '')?.[0];
    const socket: Socket = check.is_tls
      ? connectTls({ socket: plain, rejectUnauthorized: false, ...(servername && { servername }) })
      : plain;
    const headers = { 'user-agent': 'paxosd-health-check', ...(host_header && { host: host_header }) };
    const sent = request({ ...place, path: check.path, headers, signal, createConnection: () => socket });
    const [response] = (await once(sent.on('error', () => undefined).end(), 'response')) as [IncomingMessage];
    await finished(response.resume());
    const { statusCode = FIRST_ERROR_STATUS } = response;
    if (statusCode < FIRST_ERROR_STATUS) return undefined;
    const may_reject_host = statusCode === FIRST_ERROR_STATUS && host_header === undefined;
    return `returned status ${statusCode}${may_reject_host ? '; if the program checks the Host header, set --health-host' : ''}`;
  } finally {
    plain.destroy();
  }
}
