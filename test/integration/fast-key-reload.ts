/** Preloaded into a node, this makes it poll its key file ten times a second instead of every ten seconds. */
const POLL_INTERVAL_MS = 10_000;
const SHORT_INTERVAL_MS = 100;

const { setInterval } = globalThis;

Object.assign(globalThis, {
  setInterval: (callback: (...args: unknown[]) => void, ms?: number, ...args: unknown[]) =>
    setInterval(callback, ms === POLL_INTERVAL_MS ? SHORT_INTERVAL_MS : ms, ...args),
});
