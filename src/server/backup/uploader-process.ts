import { fork, type ChildProcess } from 'node:child_process';
import { join } from 'node:path';
import { storeEnvironment } from '../../object-store/credentials.js';
import { describeError } from '../../common/errors.js';
import { packageDirectory } from '../../common/version.js';
import type {
  NodeMessage,
  UploaderMessage,
  UploaderReport,
  UploaderSettings,
  UploadSource,
} from './protocol.js';

/** The uploader reports every few seconds, so it is hung after this long without a message. */
const HANG_MS = 120_000;

/** Time for the uploader to exit before it is killed. */
const EXIT_GRACE_MS = 2_000;

export interface UploaderCallbacks {
  onReport(report: UploaderReport): void;
  /** Not called after `stop`. */
  onExit(cause: string): void;
}

/**
 * One run of the uploader. It is a separate process, so that compression and hashing never stall the node.
 */
export class UploaderProcess {
  readonly #child: ChildProcess;
  readonly #watchdog: NodeJS.Timeout;
  readonly #exited: Promise<void>;
  #is_stopped = false;

  constructor(settings: UploaderSettings, source: UploadSource, callbacks: UploaderCallbacks) {
    const script = join(packageDirectory(), 'dist', 'src', 'backup', 'continuous', 'main.js');
    const child = fork(script, {
      env: storeEnvironment(),
      execArgv: [],
      serialization: 'advanced',
      stdio: ['ignore', 'ignore', 'inherit', 'ipc'],
    });
    this.#child = child;
    let is_hung = false;
    this.#watchdog = setTimeout(() => {
      is_hung = true;
      child.kill('SIGKILL');
    }, HANG_MS).unref();
    this.#exited = new Promise<string>((resolve) => {
      child.on('error', (error) => child.pid === undefined && resolve(`could not start: ${error.message}`));
      child.once('exit', (code, signal) =>
        resolve(signal ? `was killed by ${signal}` : `exited with ${code}`),
      );
    }).then((cause) => {
      clearTimeout(this.#watchdog);
      const hang = is_hung ? `sent no message for ${HANG_MS / 1000} s and ` : '';
      if (!this.#is_stopped) callbacks.onExit(`the uploader process ${hang}${cause}`);
    });
    child.on('message', (message: UploaderMessage) => {
      if (this.#is_stopped) return;
      this.#watchdog.refresh();
      if (message.type === 'report') return callbacks.onReport(message);
      const { id, name, args } = message;
      const call = (): unknown => (source[name] as (...all: unknown[]) => unknown)(...args);
      Promise.resolve()
        .then(call)
        .then(
          (value) => this.#send({ type: 'result', id, value }),
          (error: unknown) => this.#send({ type: 'result', id, error: describeError(error) }),
        );
    });
    this.#send({ type: 'start', settings });
  }

  /** Uploads the committed entries. A report with an `outcome` follows. */
  upload(): void {
    this.#send({ type: 'upload' });
  }

  /** Resolves when the process has exited, or was killed. */
  async stop(): Promise<void> {
    this.#is_stopped = true;
    if (this.#child.connected) this.#child.disconnect();
    let timer: NodeJS.Timeout | undefined;
    await Promise.race([
      this.#exited,
      new Promise((resolve) => (timer = setTimeout(resolve, EXIT_GRACE_MS))),
    ]);
    clearTimeout(timer);
    this.#child.kill('SIGKILL');
  }

  #send(message: NodeMessage): void {
    // A failed send means that the process has exited, which `onExit` reports.
    if (this.#child.connected) this.#child.send(message, () => undefined);
  }
}
