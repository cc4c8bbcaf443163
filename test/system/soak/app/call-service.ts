import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import { OUTSIDE_ADDRESS } from '../../faults/support/namespaces.js';
import type { ReceivedCall } from './ledger.js';

/** Long enough that most crashes of the leader interrupt a call. */
const RESPONSE_DELAY_MS = 200;

/** The target of the application's outbound calls. It records each call under the id of its order. */
export class CallService {
  readonly received = new Map<string, ReceivedCall[]>();
  readonly #server = createServer((request, response) => {
    const record = (id: string): void => {
      const call = {
        name: request.url!.slice(1),
        idempotency_key: String(request.headers['idempotency-key']),
      };
      this.received.set(id, [...(this.received.get(id) ?? []), call]);
      setTimeout(() => response.end(), RESPONSE_DELAY_MS);
    };
    text(request).then(record, () => response.destroy());
  });

  /** Returns the flags that direct a node's calls to the service. */
  async listen(): Promise<string[]> {
    await once(this.#server.listen(0, OUTSIDE_ADDRESS), 'listening');
    const url = `http://${OUTSIDE_ADDRESS}:${(this.#server.address() as AddressInfo).port}`;
    return ['--call', `notify=${url}/notify`, '--call-once', `charge=${url}/charge`];
  }

  close(): void {
    this.#server.closeAllConnections();
    this.#server.close();
  }
}
