/** The core gets this many entries of a stream of the log at once: a millisecond's work. */
export const MAX_FETCHED_PER_STEP = 256;

/** Events that are one step of the core at most: so many that what follows a step costs little beside them. */
export const MAX_EVENTS_PER_STEP = 64;

/** Records that may wait for the disk before a stream of the log is held up: a few groups' worth. */
export const MAX_UNFLUSHED_RECORDS = 8192;

/**
 * Bytes of records that may wait for a disk that hangs or can't keep up: a good disk writes them in seconds. Beyond this bound
 * the node pauses streams of the log, leaves clients' requests in their sockets, and drops messages of peers that need the
 * disk. UDP may lose any message: peers send it again, or the node fetches the entries once the disk is back. Without a bound a
 * node's memory would fill at the speed of the cluster.
 */
export const MAX_WAITING_BYTES = 32 * 1024 * 1024;

/**
 * How long proposals wait at most: for the leader's own disk to take the group that they ride with, and for what has left
 * before them to be chosen. Longer than good disks and a good network take, and short enough that a quorum of others decides
 * without a disk that is slow, and that a far network is kept full. Learnt entries wait as long for the next vote, to be
 * flushed along with it.
 */
export const MAX_BATCH_DELAY_MS = 5;
