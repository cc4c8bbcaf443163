import { join } from 'node:path';
import { Alarm } from '../harness/alarm.js';
import { makeFolder, removeFolder } from '../harness/folder.js';
import { Listener, LOOPBACK } from '../harness/server.js';
import { fill, Subject } from '../harness/subject.js';
import { Talk } from '../harness/talk.js';
import { Broken } from '../common/check.js';
import { Transcript } from '../common/transcript.js';
import { Life, type Welcome } from './life.js';

export interface AppOptions {
  readonly command: readonly string[];
  /** Values that are valid for the application. Its responses to them are compared between runs. */
  readonly values: readonly string[];
  readonly patience_ms: number;
}

/** Simulates a node for successive runs of an application. */
export class AppHarness {
  readonly alarm = new Alarm();
  readonly values: readonly string[];
  readonly #options: AppOptions;
  readonly transcript = new Transcript();
  readonly #listeners: Listener[] = [];
  readonly #lives: Life[] = [];
  #folder: string | undefined;

  constructor(options: AppOptions) {
    this.#options = options;
    this.values = options.values;
  }

  /**
   * Starts the application with a dedicated listener, as a node does, and resolves when it has requested the
   * log.
   */
  async start(welcome: Welcome = 'welcome'): Promise<Life> {
    const place: { life?: Life } = {};
    const listener = await Listener.open((socket) => {
      const talk = new Talk(socket, this.transcript, 'node', 'app', {
        onMessage: (message) => place.life?.hear(message),
        onBroken: (broken) => this.alarm.raise(broken),
        onEnd: () => place.life?.ended(),
      });
      try {
        place.life?.take(talk);
      } catch (error) {
        if (error instanceof Broken) this.alarm.raise(error);
        else throw error;
      }
    });
    this.#listeners.push(listener);
    const port = String(listener.port);
    this.transcript.note(`the application is started for a node at ${LOOPBACK}:${port}`);
    const subject = new Subject(
      commandFor(this.#options.command, port),
      { PAXOS_ADDR: LOOPBACK, PAXOS_PORT: port },
      this.transcript,
    );
    // A node starts its application with standard input closed.
    subject.closeInput();
    place.life = new Life(subject, this.alarm, welcome, this.#options.patience_ms);
    this.#lives.push(place.life);
    return place.life.begun();
  }

  /** Returns the path of a file that does not exist yet. */
  newFile(): string {
    this.#folder ??= makeFolder();
    return join(this.#folder, 'state');
  }

  async close(): Promise<void> {
    await Promise.all(this.#lives.map((life) => life.end()));
    await Promise.all(this.#listeners.map((listener) => listener.stop()));
    if (this.#folder !== undefined) removeFolder(this.#folder);
  }
}

/** Appends the two address arguments as a node does, unless the command has placeholders for them. */
function commandFor(command: readonly string[], port: string): string[] {
  const filled = fill(command, { addr: LOOPBACK, port });
  const isSaid = filled.some((word, i) => word !== command[i]);
  return isSaid ? filled : [...filled, `-paxos_addr=${LOOPBACK}`, `-paxos_port=${port}`];
}
