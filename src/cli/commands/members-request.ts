import { networkInterfaces } from 'node:os';
import { NO_REQUEST } from '../../core/types/decree.js';
import { errorText } from '../../core/types/errors.js';
import { entry } from '../../core/types/ids.js';
import { MessageType, type Message } from '../../core/types/message.js';
import { textOf } from '../../core/types/value.js';
import { formatAddress, parseAddress, type Address } from '../../index.js';
import type { Credentials } from '../../keys/credentials.js';
import { advise, dial, reasonOf, tokenOf } from '../../net/common/dial.js';
import { onceConnected } from '../../net/common/hosts.js';
import { printable } from '../../common/logging.js';
import { encodeMessage } from '../../wire/codec/encode.js';
import { MessageReader } from '../../wire/stream/message-reader.js';

/** The first node's address in `npm start` and in the documentation. */
export const DEFAULT_NODE = parseAddress('127.0.0.1:7001', 'the default node');

/** A list of 31 members takes a few kilobytes. The limit guards against a server that is not a node. */
const MAX_LINE_BYTES = 64 * 1024;

/** A leadership transfer adds a redirect. A longer chain indicates a redirect loop. */
const MAX_REDIRECTS = 4;

export type MembersResponse =
  /** `node` is the node that responded. */
  | { readonly ok: true; readonly value: string; readonly node: Address }
  /** `is_absent`: the connection failed. `is_refused`: a node responded, but did not execute the request. `is_leaderless`: for lack of a leader. */
  | {
      readonly ok: false;
      readonly error: string;
      readonly is_absent?: true;
      readonly is_refused?: true;
      readonly is_leaderless?: true;
    };

/** Long enough for an error that includes recovery commands. */
const MAX_REFUSAL_LENGTH = 1_000;

/** A request without a response. `is_absent`: the connection failed. */
interface Failure {
  readonly failure: string;
  readonly is_absent?: boolean;
}

const NOT_A_NODE = "this is not a node's client port; use the address given to init with --listen";

/**
 * Returns the addresses to try when none is given: the default port on loopback, then on each interface. A
 * node of a multi-machine cluster listens only on its interface address.
 */
export function defaultNodes(interfaces = networkInterfaces()): [Address, ...Address[]] {
  const all = Object.values(interfaces).flatMap((addresses = []) => addresses);
  // A link-local address is unusable without a zone id.
  const others = all.filter(({ internal, address }) => !internal && !address.startsWith('fe80:'));
  const hosts = [...others.filter(({ family }) => family === 'IPv4'), ...others].map(
    ({ address }) => address,
  );
  return [DEFAULT_NODE, ...[...new Set(hosts)].map((address) => ({ address, port: DEFAULT_NODE.port }))];
}

/**
 * Sends an administration request to `node`, or to a local node if undefined, and follows redirects to the
 * leader. Never rejects.
 */
export async function requestMembers(
  node: Address | undefined,
  members: string,
  timeout_ms: number,
  credentials?: Credentials,
): Promise<MembersResponse> {
  const [first, ...others] = node === undefined ? defaultNodes() : [node];
  const answer = await requestVia(first, members, timeout_ms, credentials);
  for (const other of others) {
    if (answer.ok || answer.is_absent !== true) break;
    const next = await requestVia(other, members, timeout_ms, credentials);
    if (next.ok || next.is_absent !== true) return next;
  }
  if (node !== undefined || answer.ok || answer.is_absent !== true) return answer;
  const how = members === 'list' ? 'paxosd members HOST:PORT' : '--ask HOST:PORT';
  return {
    ...answer,
    error: `no node is listening on port ${first.port} of this machine; specify a node: ${how}`,
  };
}

async function requestVia(
  node: Address,
  members: string,
  timeout_ms: number,
  credentials: Credentials | undefined,
): Promise<MembersResponse> {
  let target = node;
  for (let redirects = 0; redirects <= MAX_REDIRECTS; redirects++) {
    const answer = await requestOnce(target, members, timeout_ms, credentials);
    if ('failure' in answer) {
      const error = `${formatAddress(target)}: ${answer.failure}`;
      return { ok: false, error, ...(answer.is_absent === true && target === node && { is_absent: true }) };
    }
    if (answer.type === MessageType.Error) {
      return {
        ok: false,
        error: advise(printable(answer.error, MAX_REFUSAL_LENGTH), credentials),
        is_refused: true,
        ...(answer.error.startsWith(errorText('no-leader', '')) && { is_leaderless: true }),
      };
    }
    if (answer.type === MessageType.ClientRedirect && answer.leaderport !== '') {
      target = { address: answer.leaderaddress, port: answer.leaderport };
      continue;
    }
    if (answer.type !== MessageType.ClientResponse) return { ok: false, error: NOT_A_NODE };
    if (answer.members === members) return { ok: true, value: textOf(answer.value), node: target };
    const error = `${formatAddress(target)} runs a release that does not support this command; upgrade it first`;
    return { ok: false, error, is_refused: true };
  }
  return {
    ok: false,
    error: 'cannot find the leader: the nodes redirect to each other; try again',
    is_leaderless: true,
  };
}

/** Resolves with the first message received. */
function requestOnce(
  node: Address,
  members: string,
  timeout_ms: number,
  credentials: Credentials | undefined,
): Promise<Message | Failure> {
  return new Promise((resolve) => {
    const socket = dial(node, credentials);
    const finish = (answer: Message | Failure): void => {
      clearTimeout(timer);
      resolve(answer);
      socket.destroy();
    };
    const timer = setTimeout(() => finish({ failure: `no response within ${timeout_ms} ms` }), timeout_ms);
    const input = new MessageReader({ max_line_bytes: MAX_LINE_BYTES });
    const take = (): void => {
      const decoded = input.take()?.decoded;
      if (decoded !== undefined) finish(decoded.ok ? decoded.message : { failure: NOT_A_NODE });
    };
    const request = { ...NO_REQUEST, noset: true };
    const query = {
      type: MessageType.ClientRequest,
      request,
      entry: entry(0),
      value: '',
      members,
      ...tokenOf(credentials),
    };
    onceConnected(socket, () => socket.write(`${encodeMessage(query, undefined)}\n`));
    socket
      .once('error', (error) => {
        const tls_failure = credentials?.explain(error);
        const failure = `cannot connect (${reasonOf(error)}); specify the client address of a running node`;
        finish({ failure: tls_failure ?? failure, is_absent: tls_failure === undefined });
      })
      .on('data', (chunk: Buffer) => {
        input.put(chunk);
        take();
      })
      .once('close', () => finish({ failure: 'connection closed without a response' }));
  });
}
