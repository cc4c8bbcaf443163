package paxosd;

/**
 * The metadata of a value that is passed to an application.
 *
 * @param id the client's session id
 * @param no the request number
 * @param entry the log entry; for a read, every value below it has been applied
 */
public record AppRequest(long id, long no, long entry) {}
