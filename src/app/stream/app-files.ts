import { NO_REQUEST } from '../../core/types/decree.js';
import type { Entry } from '../../core/types/ids.js';
import { MessageType, type AppResponse, type LogResponse } from '../../core/types/message.js';
import type { PendingAction } from '../../core/types/pending-action.js';
import type { SaveResult } from '../../snapshots/save-result.js';
import { textOf } from '../../core/types/value.js';
import type { LoadFile } from '../../snapshots/load-file.js';

/** The application has responded to `save` with an error. */
export class SaveError extends Error {
  constructor(readonly reason: string) {
    super(`the save failed: ${reason}`);
  }
}

interface Save {
  readonly entry: Entry;
  readonly file: string;
  /** `background`: the application has responded to a later entry, so the save does not delay it. */
  stage: 'due' | 'sent' | 'background';
  /** Alarms and calls pending at `entry`. */
  open: readonly PendingAction[];
  resolve(result: SaveResult): void;
  reject(error: Error): void;
}

/** The protocol by which an application saves and loads snapshot files (spec.md, "Snapshots"). */
export class AppFiles {
  #save: Save | undefined;
  #loading: LoadFile | undefined;

  /** `onBusy` is called when a save or load begins and ceases to delay responses. */
  constructor(private readonly onBusy: (busy: boolean) => void = () => undefined) {}

  /** The operation in progress, during which the application need not respond. */
  get busy(): 'loading' | 'saving' | undefined {
    if (this.#loading !== undefined) return 'loading';
    return this.#save?.stage === 'sent' ? 'saving' : undefined;
  }

  /** The operation whose response is outstanding, including a save in the background. */
  get pending(): { readonly step: 'load' | 'save'; readonly entry: Entry } | undefined {
    if (this.#loading !== undefined) return { step: 'load', entry: this.#loading.entry };
    const save = this.#save;
    return save === undefined || save.stage === 'due' ? undefined : { step: 'save', entry: save.entry };
  }

  /** Returns the load request, which must be the application's first message. */
  load(from: LoadFile): LogResponse {
    this.#loading = from;
    this.onBusy(true);
    return message(from.entry, { load: from.file, ...from.origin });
  }

  /**
   * Requests a snapshot once all entries below `entry` have been sent. Resolves with the actions pending at
   * that point; rejects if the snapshot is not written.
   */
  save(entry: Entry, file: string): Promise<SaveResult> {
    if (this.#save !== undefined) {
      return Promise.reject(new Error('the application is already saving a snapshot'));
    }
    return new Promise((resolve, reject) => {
      this.#save = { entry, file, stage: 'due', open: [], resolve, reject };
    });
  }

  /** Whether a save request must precede entry `next`. */
  isDue(next: Entry): boolean {
    const save = this.#save;
    return save?.stage === 'due' && next >= save.entry;
  }

  /** Returns the save request that precedes entry `next`, if any. `open` lists the actions pending there. */
  due(next: Entry, open: readonly PendingAction[] = []): LogResponse | undefined {
    const save = this.#save;
    if (save === undefined || !this.isDue(next)) return undefined;
    save.stage = 'sent';
    save.open = open;
    if (next === save.entry) {
      this.onBusy(true);
      return message(save.entry, { save: save.file });
    }
    this.#save = undefined;
    save.reject(new Error(`the application has already received entry ${next - 1}`));
    return undefined;
  }

  /**
   * Handles the response to a save or load; a non-empty value is an error. Returns a problem to report, if
   * any, which completes the sentence "the application …".
   */
  answered({ save: saved, load: loaded, value, digest }: AppResponse): string | undefined {
    const reason = textOf(value);
    const save = this.#save;
    if (saved !== undefined) {
      if (save?.file !== saved || save.stage === 'due') {
        return `acknowledged a save that was not requested: ${saved}`;
      }
      this.#save = undefined;
      this.onBusy(false);
      if (reason === '') save.resolve({ open: save.open, ...(digest !== undefined && { digest }) });
      else save.reject(new SaveError(reason));
      return undefined;
    }
    const loading = this.#loading;
    if (loading?.file !== loaded) {
      return `acknowledged a load that was not requested: ${loaded ?? ''}`;
    }
    if (reason !== '') return `cannot load its state from ${loading?.file ?? ''}: ${reason}`;
    this.#loading = undefined;
    this.onBusy(false);
    return undefined;
  }

  /** Handles the response to an entry. */
  noteResponse(entry: Entry): void {
    if (this.#save?.stage !== 'sent' || entry < this.#save.entry) return;
    this.#save.stage = 'background';
    this.onBusy(false);
  }

  /** Handles a disconnect. Returns the snapshot that was being loaded, if any. */
  end(): LoadFile | undefined {
    this.#save?.reject(new Error('the process disconnected during the save'));
    this.#save = undefined;
    return this.#loading;
  }
}

function message(
  entry: Entry,
  what: Pick<LogResponse, 'save' | 'load' | 'origin' | 'activation'>,
): LogResponse {
  return { type: MessageType.LogResponse, request: NO_REQUEST, entry, value: '', ...what };
}
