import type { Address } from '../../core/types/address.js';
import { NO_REQUEST } from '../../core/types/decree.js';
import { entry } from '../../core/types/ids.js';
import { MessageType } from '../../core/types/message.js';
import { textOf } from '../../core/types/value.js';
import type { Credentials } from '../../keys/credentials.js';
import { tokenOf } from '../common/dial.js';
import type { Here } from '../common/hosts.js';
import { askAgent } from './ask-agent.js';

/** The word for it in a query (spec.md, "Cluster administration"). */
const LOG = 'log';

/** What 31 members are takes some kilobytes. */
const MAX_LINE_BYTES = 64 * 1024;

/**
 * Asks whoever listens at a member's address which members its cluster has. This agent asks as a client does: another member may
 * be there by now, and as an agent one proves oneself to a certain member only. Calls back once with the answer, as JSON, unless it
 * was ended by the function that it gives back; `undefined` if none comes.
 */
export function askMembership(
  { address, port }: Here,
  peer: Address,
  credentials: Credentials | undefined,
  onAnswer: (answer: string | undefined) => void,
): () => void {
  const prove: Here['prove'] =
    credentials && ((socket, to) => credentials.connect({ socket, host: to.address, port: Number(to.port) }));
  const request = { ...NO_REQUEST, noset: true };
  const question = { type: MessageType.ClientRequest, request, entry: entry(0), value: '', members: LOG };
  return askAgent(
    { address, port, prove },
    peer,
    { ...question, ...tokenOf(credentials) },
    (answer) => {
      const isMeant = answer?.type === MessageType.ClientResponse && answer.members === LOG;
      onAnswer(isMeant ? textOf(answer.value) : undefined);
    },
    { max_line_bytes: MAX_LINE_BYTES },
  );
}
