/** The application of the `overload` measurement. Each write takes the milliseconds that its argument gives. */
import { runApp } from '../clients/typescript/app.js';

const WRITE_MS = Number(process.argv[2]);

/** Blocking, like a synchronous database driver, but without CPU time, so that the cores are no bottleneck. */
const blocker = new Int32Array(new SharedArrayBuffer(4));

let executed = 0;

await runApp(() => {
  Atomics.wait(blocker, 0, 0, WRITE_MS);
  executed++;
  return String(executed);
});
