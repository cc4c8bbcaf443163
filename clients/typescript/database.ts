import { encodeLine, MessageType, type Received } from './messages.js';

/**
 * The application's own database, which the node commits. Handlers change it in an open transaction, and
 * neither commit nor roll back.
 */
export interface AppDatabase {
  /** Returns the stored token, or `''` if the database is empty. */
  token(): string | Promise<string>;
  /**
   * Replaces the stored token in the transaction, and begins one if none is open. Precedes every change, and
   * the first read after one.
   */
  store(token: string): unknown;
  /** Commits the transaction. Like `store`, it may return a promise. */
  commit(): unknown;
}

/** The token that stands for an empty database (spec.md, "Checkpoints"). */
export const EMPTY_DATABASE = 'new';

type ResponseLine = string | undefined;

/** Stores the tokens of a database, and detects a rollback by the loss of the last one. */
export class Transaction {
  readonly #database: AppDatabase;
  /** Undefined until the node has requested a commit. */
  #stored: string | undefined;
  #follows_write = false;

  constructor(database: AppDatabase) {
    this.#database = database;
  }

  /** The token to present to the node. */
  async resume(): Promise<string> {
    return (await this.#database.token()) || EMPTY_DATABASE;
  }

  /** Handles a commit, a write or a read, and returns the response. */
  async serve(
    { entry, commit, read }: Received,
    apply: () => ResponseLine | Promise<ResponseLine>,
  ): Promise<ResponseLine> {
    if (commit !== '') {
      if (this.#stored !== undefined) await this.#check(entry);
      await this.#store(commit);
      this.#follows_write = false;
      await this.#database.commit();
      return encodeLine({ type: MessageType.AppResponse, entry, commit });
    }
    this.requireCommits();
    // If the handler commits, the node does not recognize this token.
    if (!read) await this.#store(`open ${entry}`);
    // The write may have committed its token and then changed more, so a rollback would not lose that token.
    if (read && this.#follows_write) await this.#store(`read ${entry}`);
    this.#follows_write = !read;
    const response = await apply();
    await this.#check(entry);
    return response;
  }

  /** Throws if the node has ignored the token. It takes the database for empty, and would replay the log. */
  requireCommits(): void {
    if (this.#stored !== undefined) return;
    throw new Error(
      '`database` needs a node that requests commits, which this one does not; ' +
        'upgrade it, and start this program with --app',
    );
  }

  async #store(token: string): Promise<void> {
    await this.#database.store(token);
    this.#stored = token;
  }

  async #check(entry: number): Promise<void> {
    if ((await this.#database.token()) === this.#stored) return;
    throw new Error(
      `the database was rolled back at entry ${entry}, which also undid earlier requests; ` +
        'use a savepoint to undo a single request',
    );
  }
}
