/** Both sides of the poll with which the nodes of `--auto-init` learn each other's state. */
import { once } from 'node:events';
import { createServer, type Socket } from 'node:net';
import type { EmptyNode, PollResponse, RunningNode } from '../../cluster/members/founding.js';
import { isMembersRequest, respond } from '../../cluster/member-requests.js';
import { readAddress } from '../../core/types/address.js';
import { idOfAgent, agentIndex } from '../../core/types/ids.js';
import { readMembership } from '../../core/types/membership.js';
import { formatAddress, type Address } from '../../index.js';
import { isVolumeId } from '../../journal/volume-id.js';
import type { Credentials } from '../../keys/credentials.js';
import type { Keyring } from '../../keys/keyring.js';
import { readToken } from '../../keys/token.js';
import { ClientTls } from '../../net/common/client-tls.js';
import { listenError } from '../../net/common/listen-error.js';
import { encodeMessage } from '../../wire/codec/encode.js';
import { MessageReader } from '../../wire/stream/message-reader.js';
import { requestMembers } from './members-request.js';

const QUERY = 'auto-init';

/** A node responds within milliseconds, and a lost machine may drop packets silently. */
const POLL_TIMEOUT_MS = 3_000;

/** Each of up to 30 other nodes needs one connection. The rest is for clients that connect too early. */
const MAX_CONNECTIONS = 256;

/** The query with a token takes a few hundred bytes. */
const MAX_QUERY_BYTES = 4_096;

/**
 * Serves the query on the node's own port, and resolves to a function that releases the port. Any other
 * connection is closed without a response, so that clients and commands treat the node as one that is not
 * running.
 */
export async function servePolls(
  listen: Address,
  keyring: Keyring | undefined,
  state: () => EmptyNode,
): Promise<() => Promise<void>> {
  const tls = keyring && new ClientTls({ keyring, names: [] });
  const sockets = new Set<Socket>();
  const server = createServer((socket) => {
    const deadline = setTimeout(() => socket.destroy(), POLL_TIMEOUT_MS);
    sockets.add(socket);
    socket.on('error', () => socket.destroy());
    socket.once('close', () => {
      clearTimeout(deadline);
      sockets.delete(socket);
    });
    if (tls === undefined) serveQuery(socket, keyring, state);
    else tls.begin(socket, (secure) => serveQuery(secure, keyring, state));
  });
  server.maxConnections = MAX_CONNECTIONS;
  await once(server.listen(Number(listen.port), listen.address), 'listening').catch((error: unknown) => {
    throw listenError(error as Error, 'TCP', listen);
  });
  // A failed accept loses one poll, which its sender repeats.
  server.on('error', () => undefined);
  return async () => {
    for (const socket of sockets) socket.destroy();
    await once(server.close(), 'close');
  };
}

function serveQuery(socket: Socket, keyring: Keyring | undefined, state: () => EmptyNode): void {
  const input = new MessageReader({ max_line_bytes: MAX_QUERY_BYTES });
  socket.on('data', function onData(chunk: Buffer) {
    input.put(chunk);
    const decoded = input.take()?.decoded;
    if (decoded === undefined) return;
    socket.off('data', onData);
    const query = decoded.ok && isMembersRequest(decoded.message) ? decoded.message : undefined;
    const is_allowed = keyring === undefined || readToken(keyring, query?.token ?? '', Date.now()).ok;
    if (query?.members !== QUERY || !is_allowed) return void socket.destroy();
    respond({ send: (message) => socket.write(`${encodeMessage(message, undefined)}\n`) }, query, state());
    socket.end();
  });
}

/** Returns the state of the node at `address`. Every failure yields `unknown`, and never `empty`. */
export async function pollNode(
  address: Address,
  credentials: Credentials | undefined,
): Promise<PollResponse> {
  const first = await requestMembers(address, QUERY, POLL_TIMEOUT_MS, credentials);
  // A member refuses the query. The description of its log has the founders.
  const is_member = !first.ok && first.is_refused === true;
  const response = is_member ? await requestMembers(address, 'log', POLL_TIMEOUT_MS, credentials) : first;
  const name = formatAddress(address);
  if (!response.ok) {
    const reason = response.is_absent
      ? `${name} is unreachable`
      : `${name} does not report its state. Check that it is running and has the same --key file`;
    return { state: 'unknown', reason };
  }
  const fields = parseFields(response.value);
  const node = is_member ? readRunningNode(fields) : readEmptyNode(fields);
  return node ?? { state: 'unknown', reason: `${name} sent an invalid response. Run the same release there` };
}

type Fields = Readonly<Record<string, unknown>>;

function parseFields(text: string): Fields {
  try {
    return (JSON.parse(text) ?? {}) as Fields;
  } catch {
    return {};
  }
}

function readEmptyNode({ state, self, members, volume, proposal }: Fields): EmptyNode | undefined {
  if (state !== 'empty' || !isAddress(self) || !isVolumeId(volume)) return undefined;
  if (!isListOf(members, isAddress) || !isListOf(proposal, isVolumeId)) return undefined;
  return { state, self, members, volume, proposal };
}

function readRunningNode({ agents, membership, founders }: Fields): RunningNode | undefined {
  const current = readMembership(membership)?.members;
  if (current === undefined || !isListOf(agents, isAddress)) return undefined;
  const isMember = (index: number): boolean =>
    current.some(({ id, role }) => id === idOfAgent(agentIndex(index)) && role !== 'gone');
  const volumes: readonly unknown[] = Array.isArray(founders) ? founders : [];
  return {
    state: 'running',
    members: agents,
    founders: volumes.map((volume, index) => (isVolumeId(volume) && isMember(index) ? volume : '')),
  };
}

function isAddress(value: unknown): value is string {
  return readAddress(value) !== undefined;
}

function isListOf(value: unknown, isItem: (item: unknown) => item is string): value is string[] {
  return Array.isArray(value) && value.every(isItem);
}
