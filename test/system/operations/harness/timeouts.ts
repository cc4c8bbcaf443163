/** Multiplies every timeout, for a machine that is busy with other work. */
const SCALE = Number(process.env['OPERATIONS_TIME_SCALE'] ?? 1);
if (!(SCALE >= 1)) throw new RangeError('OPERATIONS_TIME_SCALE must be a number of at least 1');

const scaled = (ms: number): number => Math.round(ms * SCALE);

/** Short, because every check of the failure tolerance waits for an election. */
export const LEADER_TIMEOUT_MS = scaled(500);

/** The value of `--start-timeout-ms`. The test program listens within a fraction of this time. */
export const START_TIMEOUT_MS = scaled(3_000);

/** One attempt of a client request. */
export const REQUEST_TIMEOUT_MS = scaled(3_000);

/** How long the reported status may ignore a mistake. */
export const DETECTION_TIMEOUT_MS = scaled(4_000);

/** The limit for every transition, such as a failover. Only a failing run waits this long. */
export const TRANSITION_TIMEOUT_MS = scaled(30_000);
