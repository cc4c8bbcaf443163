import { hostname } from 'node:os';
import { knownLeader } from '../../core/liveness/election.js';
import { idOfAgent } from '../../core/types/ids.js';
import { WATCH_SHARE } from '../../driver/watches.js';
import type { AgentState } from '../../core/state/state.js';
import { numericAddress } from '../../net/agents/peer-resolver.js';
import type { ClientListener } from '../../net/clients/client-listener.js';
import { errorCode } from '../../common/errors.js';
import { limitedLog, type Log } from '../../common/logging.js';
import { clientServers } from '../../cluster/endpoint/listening.js';
import { ListenError } from '../../net/common/listen-error.js';
import type { AgentOptions } from '../../options/options.js';
import { afterTimeout } from '../../common/platform.js';
import type { Security } from '../../cluster/endpoint/security.js';
import type { AgentStatus } from '../monitoring/status.js';
import type { Monitor } from '../monitoring/monitor.js';
import { PAGE_ROUTES, stateRoutes, viewRoutes } from './node-routes.js';
import { NodeCredentials, type Right } from './requests/node-credentials.js';
import { RequestHandler } from './requests/handler.js';
import { OpenStreams } from './requests/open-streams.js';
import { ClusterForwarder } from './requests/request-forwarder.js';
import type { Routes } from './routes.js';
import { serveHttp, type HttpServer } from './server.js';
import type { Condition } from '../../cluster/conditions/condition.js';

export interface HttpParts {
  readonly options: AgentOptions;
  readonly state: AgentState;
  readonly security: Security;
  readonly monitor: Monitor;
  readonly status: () => AgentStatus;
  readonly whyNotReady: () => Condition | undefined;
  /** Additional routes. */
  readonly routes: Routes;
  /** This node's port for clients. */
  readonly listener: ClientListener;
  /** The HTTP connection limit. */
  readonly max_connections: number;
  readonly log: Log;
}

/**
 * Starts the node's HTTP server if `--http` is set. Rejects with a ListenError if the address is
 * unavailable.
 */
export async function openHttp(parts: HttpParts): Promise<HttpServer | undefined> {
  const { options, security, monitor, status, max_connections, log } = parts;
  if (options.http === undefined) return undefined;
  const routes = {
    ...PAGE_ROUTES,
    ...stateRoutes(status, security.guard && parts.whyNotReady),
    ...viewRoutes(monitor),
    ...parts.routes,
  };
  const { http, http_names = [], http_idle_ms: idle_ms } = options;
  const { guard } = security;
  const limited = limitedLog(log, () => performance.now());
  const place = await numericAddress(options.http, options.lookup).catch((error: unknown) => {
    const why = error instanceof Error ? errorCode(error) : String(error);
    const text = `--http: cannot resolve ${options.http?.address} (${why})`;
    throw new ListenError(why, text, error);
  });
  const names = (): string[] => [
    http.address,
    ...parts.state.learner.membership.members.map(({ address }) => address.address),
    hostname(),
    ...http_names,
    ...(guard?.names ?? []),
  ];
  const requests = newRequests(parts, names);
  return serveHttp(place, routes, { guard, requests, names, idle_ms, max_connections, log: limited });
}

function newRequests(
  { options, state, security, listener, max_connections }: HttpParts,
  names: () => string[],
): RequestHandler {
  const { guard } = security;
  const passFor = (right: Right): NodeCredentials | undefined =>
    guard && new NodeCredentials(options.data_dir, idOfAgent(state.config.self), right, () => guard.keyring);
  const passes = { read: passFor('read'), write: passFor('write') };
  // Written now, because the disk may be full by the first request. That request reports any error.
  for (const pass of Object.values(passes)) void pass?.path().catch(() => undefined);
  const forwarder = new ClusterForwarder({
    servers: () => clientServers(listener.address, state),
    connectLocally: () => listener.connectLocally(),
    credentials: async (right) => (await passes[right]?.path()) ?? '',
  });
  return new RequestHandler({
    max_open: max_connections,
    streams: new OpenStreams({
      max_streams: Math.floor(WATCH_SHARE * max_connections),
      isConnected: () => knownLeader(state) !== undefined && state.not_ready === undefined,
      after: afterTimeout,
    }),
    forwarder: options.http_requests === true ? forwarder : undefined,
    names,
  });
}
