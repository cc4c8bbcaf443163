import { request } from 'node:http';
import { LOOPBACK } from '../../support/cluster-ports.js';
import { REQUEST_TIMEOUT_MS } from './timeouts.js';

export interface HttpResponse {
  readonly status: number;
  readonly body: string;
}

export interface HttpOptions {
  readonly method?: string;
  readonly body?: string;
  readonly token?: string | undefined;
}

/** Sends one request on a new connection. Returns undefined if no complete response arrives in time. */
export function http(
  port: number,
  path: string,
  { method = 'GET', body, token }: HttpOptions = {},
): Promise<HttpResponse | undefined> {
  const headers = token === undefined ? {} : { authorization: `Bearer ${token}` };
  const signal = AbortSignal.timeout(REQUEST_TIMEOUT_MS);
  return new Promise((resolve) => {
    request({ host: LOOPBACK, port, path, method, headers, signal, agent: false }, (response) => {
      let text = '';
      response.setEncoding('utf8').on('data', (chunk: string) => (text += chunk));
      response.on('error', () => resolve(undefined));
      response.on('end', () => resolve({ status: response.statusCode ?? 0, body: text }));
    })
      .on('error', () => resolve(undefined))
      .end(body);
  });
}
