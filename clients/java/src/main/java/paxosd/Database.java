package paxosd;

/**
 * An application's own database, which the node commits; see {@link Application#database}. Handlers change it
 * in an open transaction, and neither commit nor roll back. An exception from any method terminates the
 * application.
 */
public interface Database {
  /** Returns the stored token, or {@code ""} if the database is empty. */
  String token() throws Exception;

  /**
   * Replaces the stored token in the transaction, and begins one if none is open. It is called before every
   * change, and before the first read after one.
   */
  void store(String token) throws Exception;

  /** Commits the transaction. */
  void commit() throws Exception;
}
