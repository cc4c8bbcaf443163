import type { Address } from '../../core/types/address.js';
import { NO_REQUEST } from '../../core/types/decree.js';
import { entry } from '../../core/types/ids.js';
import { MessageType } from '../../core/types/message.js';
import { textOf } from '../../core/types/value.js';
import type { Here } from '../common/hosts.js';
import { askAgent } from './ask-agent.js';

/** The word for it in a query (spec.md, "Cluster administration"). */
export const REPORT = 'report';

/** A report has a figure for each of some hundred seconds. */
const MAX_LINE_BYTES = 64 * 1024;

/**
 * Asks an agent how it is. Calls back once with what it says, unless it was ended by the function that it gives back;
 * `undefined` if it says nothing: it isn't there, or of a release that can't say.
 */
export function askReport(
  self: Here,
  peer: Address,
  onAnswer: (report: string | undefined) => void,
): () => void {
  const request = { ...NO_REQUEST, noset: true };
  const question = { type: MessageType.ClientRequest, request, entry: entry(0), value: '', members: REPORT };
  return askAgent(
    self,
    peer,
    question,
    (answer) => {
      const isMeant = answer?.type === MessageType.ClientResponse && answer.members === REPORT;
      onAnswer(isMeant ? textOf(answer.value) : undefined);
    },
    { max_line_bytes: MAX_LINE_BYTES },
  );
}
