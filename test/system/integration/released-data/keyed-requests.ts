import type { TestNode } from '../../../support/cluster.js';

/** Stores a value in `kvapp` over HTTP. The idempotency key is derived from the key, and the value equals it. */
export async function putOnce({ address, http_port }: TestNode, key: string): Promise<void> {
  const headers = { 'idempotency-key': `put-${key}` };
  const response = await fetch(`http://${address}:${http_port}/kv/${key}`, {
    method: 'PUT',
    body: key,
    headers,
  });
  if (!response.ok) throw new Error(`the write failed with ${response.status}: ${await response.text()}`);
}
