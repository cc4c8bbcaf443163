/** The node's own interfaces, loaded with prepared bytes: HTTP against etcd's JSON gateway, and TCP against gRPC. */
import type { Comparison } from './comparison.js';
import { WATCHES, WATCHES_TEXT, writesAndReads, type Addresses, type Shape, type Stage } from './stage.js';
import { LARGE, LONG, MEDIUM, SMALL, type Sizes } from './values.js';

const MANY = 48;

export function* http(stage: Stage): Generator<Comparison, void> {
  const { plain, keyed, etcd } = stage;
  const atNode = (node: keyof Addresses, load: string, shape: Shape, sizes: Sizes): Comparison => ({
    interface: node === 'leader' ? 'HTTP' : 'HTTP, at a follower',
    load,
    sizes,
    own: stage.load({ protocol: 'paxosd-http', address: plain.http[node] }, shape),
    references: { "etcd's gateway": stage.load({ protocol: 'etcd-http', address: etcd[node] }, shape) },
  });
  const rows = [
    ['leader', 1, SMALL],
    ['leader', MANY, SMALL],
    ['leader', 8, MEDIUM],
    ['leader', 4, LARGE],
    ['follower', MANY, SMALL],
    ['follower', 4, LARGE],
  ] as const;
  for (const [node, clients, sizes] of rows) {
    for (const [load, shape] of writesAndReads(clients)) yield atNode(node, load, shape, sizes);
  }
  for (const sizes of [SMALL, MEDIUM]) yield atNode('leader', WATCHES_TEXT, WATCHES, sizes);
  for (const [load, shape] of writesAndReads(MANY)) {
    const row = atNode('leader', load, shape, SMALL);
    const { credentials, http } = keyed;
    const with_key = stage.load({ protocol: 'paxosd-http', address: http.leader, credentials }, shape);
    yield { ...row, interface: 'HTTPS, with a key', own: with_key };
    if (shape.reads) continue;
    const idempotent = stage.load({ protocol: 'paxosd-http-idempotent', address: plain.http.leader }, shape);
    yield { ...row, interface: 'HTTP, with `Idempotency-Key`', own: idempotent };
  }
}

export function* tcp(stage: Stage): Generator<Comparison, void> {
  const rows = [
    [1, MANY, SMALL],
    [10, 5, LONG],
    [1, 4, LARGE],
    [4, 1, LARGE],
  ] as const;
  for (const [clients, in_flight, sizes] of rows) {
    for (const [load, shape] of writesAndReads(clients, in_flight)) {
      const own = stage.load({ protocol: 'paxosd', address: stage.plain.tcp.leader }, shape);
      const etcd = stage.load({ protocol: 'etcd', address: stage.etcd.leader }, shape);
      yield { interface: 'TCP', load, sizes, own, references: { "etcd's Go client": etcd } };
    }
  }
}
