/**
 * Wraps the handling of all messages from one datagram or socket read, so that follow-up work can run once at
 * the end instead of after every message.
 */
export type Batch = (handle: () => void) => void;

/** A `Batch` without follow-up work. */
export const unbatched: Batch = (handle) => handle();
