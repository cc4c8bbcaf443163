import { conforms, type Reader } from '../../common/tolerant-readers.js';
import type { Address, AgentStatus } from '../../index.js';
import type { Credentials } from '../../keys/credentials.js';
import type { ShownView } from '../terminal/status-details.js';
import { explainHttp, fetchText, NOT_A_NODE } from './http-text.js';
import { shownStatus, shownView } from './shown-status.js';

/** A status takes a few kilobytes. The limit guards against a server that is not a node. */
const MAX_BODY_BYTES = 1024 * 1024;

export type StatusResponse<Status = AgentStatus> =
  | { readonly ok: true; readonly status: Status }
  | { readonly ok: false; readonly error: string };

/**
 * Returns a function that fetches a route, and checks its displayed fields. The JSON is passed on unchanged,
 * with the fields of later releases. The function never rejects; a failure is returned with its remedy.
 */
function fetcherOf<Status>(path: string, shown: Reader<unknown>, unexpected: string) {
  return async (
    target: Address,
    timeout_ms: number,
    credentials?: Credentials,
  ): Promise<StatusResponse<Status>> => {
    try {
      const { code, body } = await fetchText(target, path, {
        timeout_ms,
        max_bytes: MAX_BODY_BYTES,
        credentials,
      });
      const status: unknown = code === 200 ? JSON.parse(body) : undefined;
      if (!conforms(status, shown)) return { ok: false, error: unexpected };
      return { ok: true, status: status as Status };
    } catch (error) {
      return { ok: false, error: explainHttp(error, timeout_ms, credentials) };
    }
  };
}

/** Fetches a node's own status. */
export const fetchStatus = fetcherOf<AgentStatus>('/status', shownStatus, NOT_A_NODE);

/** Fetches a node's view of the cluster, which is the data of its status page. */
export const fetchView = fetcherOf<ShownView>('/cluster', shownView, 'the node is starting');
