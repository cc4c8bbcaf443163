import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { packageFolder } from '../common/version.js';
import { forStrangers } from '../monitoring/readiness.js';
import type { AgentStatus } from '../monitoring/status.js';
import { json, type Answer, type Route, type Routes } from './routes.js';

/**
 * The page for people, and for programs the description of all that is served here. They hold nothing of the node: what the page
 * shows it asks for as everybody has to.
 */
export const PAGE_ROUTES: Routes = {
  '/': file('dist/pages/live.html', 'text/html; charset=utf-8'),
  '/openapi.json': file('docs/openapi.json', 'application/json'),
};

/** The file is read once: each reading takes a descriptor, and a thousand requests at once would take a thousand. */
function file(path: string, type: string): Route {
  let text: Promise<string> | undefined;
  const read = (): Promise<string> =>
    readFile(join(packageFolder(), path), 'utf8').catch((error: unknown) => {
      text = undefined;
      throw error;
    });
  return {
    methods: ['GET'],
    open_to: 'everybody',
    // Kept by browsers only as long as it is the same: another release brings another one.
    answer: async () => ({
      code: 200,
      type,
      body: await (text ??= read()),
      headers: { 'cache-control': 'no-cache' },
    }),
  };
}

/**
 * A node's state: `/healthz` (the process answers), `/readyz` (a request would be answered now: 200, else 503 and why not),
 * `/status` (everything, as JSON). Of a node with a key everybody gets a yes or no from the first two, and a reason that names nobody.
 */
export function stateRoutes(status: () => AgentStatus, is_guarded: boolean): Routes {
  const reading = (open_to: Route['open_to'], answer: () => Answer): Route => ({
    methods: ['GET'],
    open_to,
    answer,
  });
  return {
    '/healthz': reading('everybody', () => json(200, { alive: true })),
    '/readyz': reading('everybody', () => {
      const { ready, reason, leader, entries } = status();
      const told = is_guarded
        ? { ready, ...(reason !== null && { reason: forStrangers(reason) }) }
        : { ready, reason, leader, entries };
      return json(ready ? 200 : 503, told);
    }),
    '/status': reading('read', () => json(200, status())),
  };
}

export interface Views {
  /** The whole cluster, as JSON. */
  readonly cluster: () => Promise<string>;
  readonly metrics: () => Promise<Pick<Answer, 'type' | 'body'>>;
}

/** The page at `/` and Prometheus ask for these again and again. They need the same role as `/status`. */
export function viewRoutes({ cluster, metrics }: Views): Routes {
  return {
    '/cluster': {
      methods: ['GET'],
      open_to: 'read',
      answer: async () => ({ code: 200, type: 'application/json', body: await cluster() }),
    },
    '/metrics': {
      methods: ['GET'],
      open_to: 'read',
      answer: async () => ({ code: 200, ...(await metrics()) }),
    },
  };
}
