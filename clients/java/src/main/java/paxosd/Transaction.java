package paxosd;

import java.util.concurrent.Callable;

/** Stores the tokens of a database, and detects a rollback by the loss of the last one. */
final class Transaction {
  /** The token that stands for an empty database (spec.md, "Checkpoints"). */
  private static final String EMPTY_DATABASE = "new";

  private final Database database;

  /** Null until the node has requested a commit. */
  private String stored;

  private boolean followsWrite;

  Transaction(Database database) {
    this.database = database;
  }

  /** Returns the token to present to the node. */
  String resume() {
    String token = readToken();
    return token.isEmpty() ? EMPTY_DATABASE : token;
  }

  void commit(long entry, String token) {
    if (stored != null) check(entry);
    store(token);
    followsWrite = false;
    attempt("commit the database at entry " + entry, () -> {
      database.commit();
      return null;
    });
  }

  /** Fails if the node has ignored the token. It takes the database for empty, and would replay the log. */
  void requireCommits() {
    if (stored != null) return;
    throw new IllegalStateException("database needs a node that requests commits, which this one does not; "
        + "upgrade it, and start this program with --app");
  }

  /** Call before each handler. */
  void open(long entry, boolean isRead) {
    // If the handler commits, the node does not recognize this token.
    if (!isRead) store("open " + entry);
    // The write may have committed its token and then changed more, so a rollback would not lose that token.
    if (isRead && followsWrite) store("read " + entry);
    followsWrite = !isRead;
  }

  /** Call after each handler. */
  void check(long entry) {
    if (readToken().equals(stored)) return;
    throw new IllegalStateException("the database was rolled back at entry " + entry
        + ", which also undid earlier requests; use a savepoint to undo a single request");
  }

  private String readToken() {
    return attempt("read the token from the database", database::token);
  }

  private void store(String token) {
    stored = attempt("store the token in the database", () -> {
      database.store(token);
      return token;
    });
  }

  /** An IOException would otherwise be reported as a failure of the connection. */
  private static <T> T attempt(String operation, Callable<T> step) {
    try {
      return step.call();
    } catch (Exception error) {
      throw new IllegalStateException("cannot " + operation, error);
    }
  }
}
