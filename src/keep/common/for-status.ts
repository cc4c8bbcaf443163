/**
 * Reads a value that is only displayed. A node with a failing disk must still report its status and vote, and
 * `VolumeMonitor` reports the failure itself. No decision about data may depend on the result.
 */

export function forStatus<T>(read: () => T, fallback: T): T {
  try {
    return read();
  } catch {
    return fallback;
  }
}
