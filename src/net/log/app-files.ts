import { NO_REQUEST } from '../../core/types/decree.js';
import type { Entry } from '../../core/types/ids.js';
import { MessageType, type AppResponse, type LogResponse } from '../../core/types/message.js';
import type { PendingAction } from '../../core/types/pending-action.js';
import { textOf } from '../../core/types/value.js';

/** A state that an application can begin with. */
export interface LoadFile {
  /** All entries below it led to that state. */
  readonly entry: Entry;
  readonly file: string;
  /** The time of the last of them; absent: nobody had logged the time by then. */
  readonly time_ms?: number | undefined;
  /** What the application had wished and not heard of yet; absent: nothing. */
  readonly open?: Iterable<PendingAction> | undefined;
}

interface Save {
  readonly entry: Entry;
  readonly file: string;
  sent: boolean;
  /** What is open at `entry`. */
  open: readonly PendingAction[];
  resolve(open: readonly PendingAction[]): void;
  reject(error: Error): void;
}

/** What is said between a node and its application about the files in which its state is kept (spec.md, "Snapshots"). */
export class AppFiles {
  #save: Save | undefined;
  #loading: LoadFile | undefined;

  /** `onBusy` is told when it begins to read or write its state, and when it has done so. */
  constructor(private readonly onBusy: (busy: boolean) => void = () => undefined) {}

  /** Whether it is reading or writing its state, and may answer nothing meanwhile. */
  get busy(): 'loading' | 'saving' | undefined {
    if (this.#loading !== undefined) return 'loading';
    return this.#save?.sent === true ? 'saving' : undefined;
  }

  /** It is told to begin with this state: the first thing that it gets. */
  load(from: LoadFile): LogResponse {
    this.#loading = from;
    this.onBusy(true);
    return message(from.entry, { load: from.file });
  }

  /**
   * Has it write its state when it has been sent all entries below `entry`. Resolves to what it had wished by then and not heard of;
   * rejects with the reason if it doesn't write.
   */
  save(entry: Entry, file: string): Promise<readonly PendingAction[]> {
    if (this.#save !== undefined) return Promise.reject(new Error('it is writing its state already'));
    return new Promise((resolve, reject) => {
      this.#save = { entry, file, sent: false, open: [], resolve, reject };
    });
  }

  /** Whether something is to be done before the entry `next` is sent. */
  isDue(next: Entry): boolean {
    const save = this.#save;
    return save !== undefined && !save.sent && next >= save.entry;
  }

  /** What stands in the stream before the entry `next`. `open`: what the application has wished and not heard of there. */
  due(next: Entry, open: readonly PendingAction[] = []): LogResponse | undefined {
    const save = this.#save;
    if (save === undefined || !this.isDue(next)) return undefined;
    save.sent = true;
    save.open = open;
    if (next === save.entry) {
      this.onBusy(true);
      return message(save.entry, { save: save.file });
    }
    this.#save = undefined;
    save.reject(new Error(`it had been sent entry ${next - 1} already`));
    return undefined;
  }

  /** It says that it has done so; a value says why not. Returns what is wrong with that. */
  answered({ save: saved, load: loaded, value }: AppResponse): string | undefined {
    const reason = textOf(value);
    const save = this.#save;
    if (saved !== undefined) {
      if (save?.sent !== true || save.file !== saved)
        return `the application wasn't told to save its state in ${saved}`;
      this.#save = undefined;
      this.onBusy(false);
      if (reason === '') save.resolve(save.open);
      else save.reject(new Error(`the application says: ${reason}`));
      return undefined;
    }
    const loading = this.#loading;
    if (loading?.file !== loaded) return `the application wasn't told to load its state from ${loaded ?? ''}`;
    if (reason !== '') return `the application can't load its state from ${loading?.file ?? ''}: ${reason}`;
    this.#loading = undefined;
    this.onBusy(false);
    return undefined;
  }

  /** It is gone. Returns the state that it was loading. */
  end(): LoadFile | undefined {
    this.#save?.reject(new Error('the application has ended'));
    this.#save = undefined;
    return this.#loading;
  }
}

function message(entry: Entry, what: Pick<LogResponse, 'save' | 'load'>): LogResponse {
  return { type: MessageType.LogResponse, request: NO_REQUEST, entry, value: '', ...what };
}
