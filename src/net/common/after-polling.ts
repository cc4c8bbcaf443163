/**
 * Calls back after the event loop has polled for all input that arrived before this call. When a stopped
 * process resumes, due timers fire before queued input is read, so a timeout must wait for this before it
 * concludes that nothing arrived. Two immediates are needed to guarantee one complete poll phase.
 */
export function afterPolling(callback: () => void): void {
  setImmediate(() => setImmediate(callback));
}

let next_poll: Promise<void> | undefined;

/** Like `afterPolling`. Callers that wait for the same poll phase continue together, so their output is batched. */
export function polled(): Promise<void> {
  next_poll ??= new Promise((resolve) => {
    setImmediate(() => {
      next_poll = undefined;
      setImmediate(resolve);
    });
  });
  return next_poll;
}
