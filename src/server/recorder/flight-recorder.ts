import { closeSync, fsyncSync, mkdirSync, openSync, readdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { writeFullySync } from '../../common/file-io.js';
import type { AgentState } from '../../core/state/state.js';
import type { Log } from '../../common/logging.js';
import { joinWords } from '../../process/shell-words.js';
import { json, type Routes } from '../http/routes.js';
import { Recorder } from './recorder.js';

/** Default memory limit: several minutes of a lightly loaded node. */
export const RECORD_BYTES = 16 * 1024 * 1024;

/** A witness should fit on a small machine, so it records only on request. */
const WITNESS_RECORD_BYTES = 0;

/** Relative to the data directory. */
const DIRECTORY = 'recordings';

/** Number of files retained, so that a node that fails at every start does not fill the disk. */
const MAX_FILES = 4;

/** Private, because recordings contain user data. */
const FILE_MODE = 0o600;

interface FlightRecorderOptions {
  readonly data_dir: string;
  readonly record_bytes?: number;
  readonly log: Log;
}

/** Records a node's recent steps, and saves or serves them for diagnosis. */
export class FlightRecorder {
  readonly #options: FlightRecorderOptions;
  #recorder: Recorder | undefined;
  #failed: string | undefined;

  constructor(options: FlightRecorderOptions) {
    this.#options = options;
  }

  /** Starts recording an agent. Returns undefined if recording is disabled. */
  attach(state: AgentState, now_ms: () => number): Recorder | undefined {
    const { record_bytes = state.config.is_witness === true ? WITNESS_RECORD_BYTES : RECORD_BYTES } =
      this.#options;
    this.#recorder = record_bytes === 0 ? undefined : new Recorder(state, record_bytes, now_ms);
    return this.#recorder;
  }

  /** Stores the failure as the reason for `saveIfFailed`. */
  failed({ message }: Error): void {
    this.#failed ??= message;
  }

  /** Saves the recording if the node has failed. */
  saveIfFailed(): void {
    if (this.#failed !== undefined) this.save(this.#failed);
    this.#failed = undefined;
  }

  /** Writes a recording to the data directory. Synchronous, because the process is about to exit. */
  save(why: string): void {
    const { data_dir, log } = this.#options;
    if (this.#recorder === undefined) return;
    const directory = join(data_dir, DIRECTORY);
    const made = new Date();
    const path = join(directory, `${made.toISOString().replaceAll(':', '')}.jsonl`);
    try {
      mkdirSync(directory, { recursive: true });
      const older = readdirSync(directory).filter((name) => name.endsWith('.jsonl'));
      for (const name of older.sort().slice(0, 1 - MAX_FILES)) rmSync(join(directory, name));
      write(path, this.#recorder.text(why, made));
      const replay = joinWords(['paxosd', 'replay', path]);
      log('error', 'recorded', `flight recording saved to ${path}; replay it with "${replay}"`);
    } catch (error) {
      log(
        'warn',
        'not-recorded',
        `cannot write the flight recording to ${path}: ${(error as Error).message}`,
      );
    }
  }

  /** Logs errors, because the client sees only a truncated response. */
  *#sent(parts: Iterable<string>): Generator<string, void> {
    try {
      yield* parts;
    } catch (error) {
      this.#options.log(
        'error',
        'not-recorded',
        `sending the flight recording failed: ${(error as Error).message}`,
      );
      throw error;
    }
  }

  /** Serves the recording to operators, one at a time because it is expensive. */
  get routes(): Routes {
    return {
      '/recording': {
        methods: ['GET'],
        open_to: 'operate',
        answer: () => {
          const recorder = this.#recorder;
          if (recorder === undefined) {
            return json(404, {
              error: 'the flight recorder is disabled: this node was started with --record-bytes 0',
            });
          }
          if (recorder.is_read) {
            return json(503, { error: 'another download of the recording is in progress; try again' });
          }
          return {
            code: 200,
            type: 'application/jsonl',
            body: this.#sent(recorder.text('requested over HTTP')),
          };
        },
      },
    };
  }
}

function write(path: string, parts: Iterable<string>): void {
  const file = openSync(path, 'wx', FILE_MODE);
  let is_complete = false;
  try {
    for (const part of parts) writeFullySync(file, Buffer.from(part), null);
    fsyncSync(file);
    is_complete = true;
  } finally {
    closeSync(file);
    if (!is_complete) rmSync(path);
  }
}
