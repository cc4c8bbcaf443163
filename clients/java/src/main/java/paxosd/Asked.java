package paxosd;

import java.io.Serializable;

/**
 * The identity and value of a request, sufficient to retry it.
 *
 * @param id the session id, or 0 if the request was never numbered
 * @param no the request number
 * @param value the value of the request
 * @param entry for a query, the entry that was requested; otherwise null
 */
public record Asked(long id, long no, String value, Long entry) implements Serializable {
  /** Identifies a request whose id and number the caller has stored. */
  public Asked(long id, long no, String value) {
    this(id, no, value, null);
  }
}
