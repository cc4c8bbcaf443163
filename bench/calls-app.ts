/**
 * The application of the `calls` measurement. Each request starts a chain: the outcome of one call requests
 * the next. A read returns the number of successful calls.
 */
import { runApp } from '../clients/typescript/app.js';

let done = 0;

await runApp(
  (chain, request) => {
    request.call('hook', chain);
    return 'started';
  },
  {
    later: (chain, request) => {
      if (request.outcome === 'done') done++;
      request.call('hook', chain);
    },
    read: () => String(done),
  },
);
