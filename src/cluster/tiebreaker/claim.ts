/** The claim of one generation by one voter (spec.md, "Tiebreaker rules", T3). Members are given by id. */
export interface Claim {
  readonly marker: string;
  readonly generation: number;
  readonly self: number;
  readonly peer: number;
  /** False if the store rejects `If-None-Match` as not implemented. */
  readonly is_conditional: boolean;
}

export type ClaimRequest =
  | { readonly method: 'put'; readonly key: string; readonly body: string; readonly if_absent: boolean }
  | { readonly method: 'get'; readonly key: string };

/** After `failed`, a PUT may have taken effect or may still do so. */
export type ClaimResponse =
  | { readonly kind: 'stored' | 'exists' | 'missing' | 'failed' }
  | { readonly kind: 'found'; readonly body: string };

/** `unknown`: a request failed, and the claim may be repeated. `won` and `lost` are final. */
export type ClaimOutcome = 'won' | 'lost' | 'no-marker' | 'unknown';

export function markerKey(marker: string): string {
  return `tiebreaker/${marker}/marker`;
}

export function isMarkerKey(key: string): boolean {
  return key === markerKey(key.split('/')[1] ?? '');
}

/** The keys of a generation: the claim, the flag of `self` and the flag of `peer`. */
export function claimKeys({
  marker,
  generation,
  self,
  peer,
}: Omit<Claim, 'is_conditional'>): [string, string, string] {
  const directory = `tiebreaker/${marker}/${generation}`;
  return [`${directory}/claim`, `${directory}/member-${self}`, `${directory}/member-${peer}`];
}

/**
 * Yields the requests of a claim one at a time. It performs no I/O, so that a test can enumerate every
 * interleaving of two claims. The conditional PUT excludes a second winner on a store with atomic conditions,
 * and the flags do so on a store with read-after-write consistency.
 */
export function* claimRequests(claim: Claim): Generator<ClaimRequest, ClaimOutcome, ClaimResponse> {
  const [key, own_flag, peer_flag] = claimKeys(claim);
  const body = String(claim.self);
  if (claim.is_conditional) {
    const put = yield { method: 'put', key, body, if_absent: true };
    if (put.kind !== 'stored') {
      // The object may be this node's own, from a request whose response was lost.
      const holder = yield { method: 'get', key };
      if (holder.kind !== 'found') return 'unknown';
      if (holder.body !== body) return 'lost';
    }
  }
  const put = yield { method: 'put', key: own_flag, body, if_absent: false };
  if (put.kind !== 'stored') return 'unknown';
  const rival = yield { method: 'get', key: peer_flag };
  if (rival.kind !== 'missing') return rival.kind === 'found' ? 'lost' : 'unknown';
  const marker = yield { method: 'get', key: markerKey(claim.marker) };
  if (marker.kind === 'failed') return 'unknown';
  return marker.kind === 'found' && marker.body === claim.marker ? 'won' : 'no-marker';
}
