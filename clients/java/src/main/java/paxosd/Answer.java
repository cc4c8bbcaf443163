package paxosd;

import java.io.Serializable;

/**
 * The response to a request.
 *
 * @param value the application's response
 * @param entry the log entry of the request
 * @param id the session id, or 0 if the request needed no session
 * @param no the request number
 */
public record Answer(String value, long entry, long id, long no) implements Serializable {}
