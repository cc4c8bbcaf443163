import type { ClusterView } from '../../server/monitoring/cluster-view.js';

/** Longer than a node takes to query all its peers. */
const TIMEOUT_MS = 5_000;

/** Key in session storage, which is private to this tab and cleared with it. */
const TOKEN = 'paxosd-token';

const NO_TOKEN = 'A token starts with pxt1 and contains only printable ASCII characters without spaces.';

/** The result of fetching /cluster. `needs` is set if the user must act before another attempt. */
export type ClusterResponse =
  | { readonly ok: true; readonly view: ClusterView }
  | { readonly ok: false; readonly error: string; readonly needs?: 'token' | 'tls' | undefined };

export async function fetchCluster(): Promise<ClusterResponse> {
  const token = sessionStorage.getItem(TOKEN);
  if (token !== null && !/^[!-~]+$/.test(token)) return { ok: false, error: NO_TOKEN, needs: 'token' };
  const headers = new Headers(token === null ? [] : [['authorization', `Bearer ${token}`]]);
  try {
    const response = await fetch('cluster', { headers, signal: AbortSignal.timeout(TIMEOUT_MS) });
    const body = (await response.json()) as ClusterView | { readonly error: string };
    if ('error' in body) return { ok: false, error: body.error, needs: requirementOf(response) };
    return { ok: true, view: body };
  } catch {
    return { ok: false, error: 'This node is not responding.' };
  }
}

function requirementOf({ status }: Response): 'token' | 'tls' | undefined {
  if (status === 401) return 'token';
  return status === 403 && location.protocol === 'http:' ? 'tls' : undefined;
}

/** Stores a token, extracting it if an entire credentials file was pasted. */
export function storeToken(text: string): void {
  const [token = text.trim()] = /pxt1\.\S+/.exec(text) ?? [];
  sessionStorage.setItem(TOKEN, token);
}

export function hasToken(): boolean {
  return sessionStorage.getItem(TOKEN) !== null;
}
