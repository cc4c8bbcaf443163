import { join } from 'node:path';
import { packageDirectory } from '../../common/version.js';
import { readWholeText } from '../../common/file-io.js';
import { textWithoutArguments } from '../../common/command-arguments.js';
import type { AgentStatus } from '../monitoring/status.js';
import { json, type Answer, type Route, type Routes } from './routes.js';
import { publicText } from '../monitoring/conditions.js';
import type { Condition } from '../../cluster/conditions/condition.js';

/**
 * The status page and the OpenAPI description. They need no token because they contain no node data; the page
 * fetches that with the usual authorization.
 */
export const PAGE_ROUTES: Routes = {
  '/': file('dist/pages/live.html', 'text/html; charset=utf-8'),
  '/openapi.json': file('docs/openapi.json', 'application/json'),
};

/** Serves a file, which is read only once so that concurrent requests do not each take a descriptor. */
function file(path: string, type: string): Route {
  let text: Promise<string> | undefined;
  const read = (): Promise<string> =>
    readWholeText(join(packageDirectory(), path)).catch((error: unknown) => {
      text = undefined;
      throw error;
    });
  return {
    methods: ['GET'],
    open_to: 'everybody',
    // Browsers must revalidate, because the file changes with the release.
    answer: async () => {
      text ??= read();
      return { code: 200, type, body: await text, headers: { 'cache-control': 'no-cache' } };
    },
  };
}

/**
 * Serves `/healthz` (liveness), `/readyz` (200 if a request would be served, otherwise 503 with the reason),
 * `/primary` (200 if it would be served by this node itself) and `/status` (the full status as JSON). The
 * first three need no token, so with a key their responses omit all identifying details.
 * `whyNotReady` is given if the node has a key.
 */
export function stateRoutes(status: () => AgentStatus, whyNotReady?: () => Condition | undefined): Routes {
  const is_guarded = whyNotReady !== undefined;
  const reading = (open_to: Route['open_to'], answer: () => Answer): Route => ({
    methods: ['GET'],
    open_to,
    answer,
  });
  return {
    '/healthz': reading('everybody', () => json(200, { alive: true })),
    '/readyz': reading('everybody', () => {
      const { ready, reason, leader, entries, pair } = status();
      const condition = whyNotReady?.();
      const body = is_guarded
        ? { ready, ...(condition && { reason: publicText(condition) }) }
        : { ready, reason: reason && textWithoutArguments(reason), leader, entries, pair };
      return json(ready ? 200 : 503, body);
    }),
    '/primary': reading('everybody', () => {
      const { ready, address, role, kept } = status();
      const primary = ready && (kept === undefined ? role === 'leader' : kept.runs_on === address);
      return json(primary ? 200 : 503, { primary });
    }),
    '/status': { ...reading('monitor', () => json(200, status())), quotes_commands: true },
  };
}

export interface Views {
  /** Returns the cluster view as JSON. */
  readonly cluster: () => Promise<string>;
  readonly metrics: () => Promise<Pick<Answer, 'type' | 'body'>>;
}

/** Serves the data for the status page and for Prometheus. Both need the same role as `/status`. */
export function viewRoutes({ cluster, metrics }: Views): Routes {
  return {
    '/cluster': {
      methods: ['GET'],
      open_to: 'monitor',
      quotes_commands: true,
      answer: async () => ({ code: 200, type: 'application/json', body: await cluster() }),
    },
    '/metrics': {
      methods: ['GET'],
      open_to: 'monitor',
      answer: async () => ({ code: 200, ...(await metrics()) }),
    },
  };
}
