package paxosd;

/**
 * One result of a watch.
 *
 * @param value the application's response
 * @param entry the result reflects all log entries below this one
 */
public record News(String value, long entry) {}
