import type { Entry } from '../../core/types/ids.js';
import type { ClientRefusal } from '../../net/clients/client-connection.js';

/** An application problem to report to the operator. It never stops the node. */
export interface AppProblem {
  readonly kind:
    | 'out-of-order'
    | 'twice'
    | 'never-sent'
    | 'not-awaited'
    | 'answer-too-large'
    | 'hanging'
    | 'stalled'
    | 'refused'
    | 'state-file'
    | 'read-failed'
    | 'not-started'
    | 'never-connected'
    | 'exited'
    | 'failing';
  readonly text: string;
  /** The affected entry, if any. */
  readonly entry?: Entry;
  /** Set if the application must be terminated. Completes the sentence "the application …". */
  readonly cause?: string;
}

/** Describes rejected input from the application. */
export function refusal(code: ClientRefusal, why: string): AppProblem {
  return { kind: 'refused', text: `the application sent an invalid message (${code}): ${why}` };
}
