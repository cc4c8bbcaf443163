package paxosd;

import java.io.Serializable;

/**
 * A session, which another client can resume.
 *
 * @param id the id assigned by a node
 * @param no the number of the next request
 */
public record Session(long id, long no) implements Serializable {}
