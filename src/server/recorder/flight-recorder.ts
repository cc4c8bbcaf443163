import { closeSync, fsyncSync, mkdirSync, openSync, readdirSync, rmSync, writeSync } from 'node:fs';
import { join } from 'node:path';
import type { AgentState } from '../../core/state/state.js';
import type { Log } from '../../common/logging.js';
import { json, type Routes } from '../http/routes.js';
import { Recorder } from './recorder.js';

/** Minutes of a node that has little to do. */
export const RECORD_BYTES = 16 * 1024 * 1024;

/** Below the data directory. */
const FOLDER = 'recordings';

/** So many stay there: who fails at every start doesn't fill the disk. */
const MAX_FILES = 4;

/** Users' values are in it. */
const FILE_MODE = 0o600;

interface FlightRecorderOptions {
  readonly data_dir: string;
  readonly record_bytes?: number;
  readonly log: Log;
}

/** What a node has done lately, for those who want to know why it failed, or what it does. */
export class FlightRecorder {
  readonly #options: FlightRecorderOptions;
  #recorder: Recorder | undefined;
  #failed: string | undefined;

  constructor(options: FlightRecorderOptions) {
    this.#options = options;
  }

  /** Begins to record the steps of an agent; undefined: nothing is recorded. */
  attach(state: AgentState, now_ms: () => number): Recorder | undefined {
    const { record_bytes = RECORD_BYTES } = this.#options;
    this.#recorder = record_bytes === 0 ? undefined : new Recorder(state, record_bytes, now_ms);
    return this.#recorder;
  }

  /** The node has to stop: `save` is to say so. */
  failed({ message }: Error): void {
    this.#failed ??= message;
  }

  /** After a failure, writes down what led there. */
  saveIfFailed(): void {
    if (this.#failed !== undefined) this.save(this.#failed);
    this.#failed = undefined;
  }

  /** Writes a recording into the data directory, at once and without a pause: who does so is about to end. */
  save(why: string): void {
    const { data_dir, log } = this.#options;
    if (this.#recorder === undefined) return;
    const folder = join(data_dir, FOLDER);
    const made = new Date();
    const path = join(folder, `${made.toISOString().replaceAll(':', '')}.jsonl`);
    try {
      mkdirSync(folder, { recursive: true });
      const older = readdirSync(folder).filter((name) => name.endsWith('.jsonl'));
      for (const name of older.sort().slice(0, 1 - MAX_FILES)) rmSync(join(folder, name));
      write(path, this.#recorder.text(why, made));
      log('error', 'recorded', `what led there is in ${path}; "paxosd replay ${path}" runs it again`);
    } catch (error) {
      log('warn', 'not-recorded', `what led there can't be written to ${path}: ${(error as Error).message}`);
    }
  }

  /** The client only sees that the recording breaks off. */
  *#sent(parts: Iterable<string>): Generator<string, void> {
    try {
      yield* parts;
    } catch (error) {
      this.#options.log('error', 'not-recorded', `a recording broke off: ${(error as Error).message}`);
      throw error;
    }
  }

  /** Serves it to who may operate the node; one at a time, as it costs as much as many requests. */
  get routes(): Routes {
    return {
      '/recording': {
        methods: ['GET'],
        open_to: 'operate',
        answer: () => {
          const recorder = this.#recorder;
          if (recorder === undefined)
            return json(404, { error: 'this node records nothing: it was started with --record-bytes 0' });
          if (recorder.is_read) return json(503, { error: 'somebody is having it recorded; ask again' });
          return { code: 200, type: 'application/jsonl', body: this.#sent(recorder.text('asked for')) };
        },
      },
    };
  }
}

function write(path: string, parts: Iterable<string>): void {
  const file = openSync(path, 'wx', FILE_MODE);
  let isWhole = false;
  try {
    for (const part of parts) {
      const bytes = Buffer.from(part);
      for (let written = 0; written < bytes.length;) written += writeSync(file, bytes, written);
    }
    fsyncSync(file);
    isWhole = true;
  } finally {
    closeSync(file);
    if (!isWhole) rmSync(path);
  }
}
