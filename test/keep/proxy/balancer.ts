import { request, type IncomingMessage, type RequestOptions } from 'node:http';
import { text } from 'node:stream/consumers';
import { errorCode } from '../../../src/common/errors.js';
import { eventually } from '../../support/process.js';

export interface Backend {
  readonly port: number;
  readonly isReady: () => Promise<boolean>;
}

export interface HttpResult {
  readonly status: number | undefined;
  readonly body: string;
}

/** Sends one request on a new connection. */
export async function requestAt(port: number, options: RequestOptions, body?: string): Promise<HttpResult> {
  const response = await new Promise<IncomingMessage>((resolve, reject) => {
    request({ host: '127.0.0.1', port, agent: false, ...options }, resolve)
      .on('error', reject)
      .end(body);
  });
  return { status: response.statusCode, body: await text(response) };
}

/**
 * Sends a request as a load balancer does: to the next backend that is ready, and to another one only if the
 * connection is refused. It is never sent twice.
 */
export function balancedRequest(
  backends: readonly Backend[],
  turn: number,
  options: RequestOptions,
): Promise<HttpResult> {
  const attempt = async (): Promise<HttpResult | Error | undefined> => {
    for (const i of backends.keys()) {
      const { port, isReady } = backends[(turn + i) % backends.length]!;
      if (!(await isReady())) continue;
      const result = await requestAt(port, options).catch((error: unknown) => error as Error);
      if (!(result instanceof Error) || errorCode(result) !== 'ECONNREFUSED') return result;
    }
    return undefined;
  };
  return eventually('a response from a ready backend', attempt, { timeout_ms: 120_000 }).then((result) => {
    if (result instanceof Error) throw result;
    return result;
  });
}
