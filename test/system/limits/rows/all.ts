import type { Row } from '../row.js';
import { ACTION_ROWS } from './actions.js';
import { CLIENT_ROWS } from './client-port.js';
import { DATAGRAM_ROWS } from './datagrams.js';
import { HTTP_ROWS } from './http-port.js';
import { PROXY_ROWS } from './proxy.js';

const PLAIN_ROWS = [...CLIENT_ROWS, ...DATAGRAM_ROWS, ...HTTP_ROWS, ...PROXY_ROWS, ...ACTION_ROWS];

/** A key adds a token to each connection, a seal to each datagram, and TLS to the connections between members. */
const REPEATED_WITH_KEY = [
  'client port: connections',
  'client port: bytes of a value',
  'peers: bytes of a value in a datagram',
];

function withKey(name: string): Row {
  const row = PLAIN_ROWS.find((candidate) => candidate.name === name);
  if (row === undefined) throw new Error(`no row is named ${name}`);
  return { ...row, name: `${name}, with a key`, has_key: true };
}

/** The rows that run on a cluster. */
export const CLUSTER_ROWS: readonly Row[] = [...PLAIN_ROWS, ...REPEATED_WITH_KEY.map(withKey)];
