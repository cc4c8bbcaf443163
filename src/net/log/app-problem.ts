import type { Entry } from '../../core/types/ids.js';
import type { ClientRefusal } from '../clients/client-connection.js';

/** Something about the application that people should know. Never a reason for the node to stop. */
export interface AppProblem {
  readonly kind:
    | 'out-of-order'
    | 'twice'
    | 'never-sent'
    | 'not-awaited'
    | 'answer-too-large'
    | 'hanging'
    | 'refused'
    | 'state-file'
    | 'read-failed'
    | 'not-started'
    | 'never-connected'
    | 'exited'
    | 'failing';
  readonly text: string;
  /** The entry that it is about, where there is one. */
  readonly entry?: Entry;
  /** Why it can't go on, and is made to end; as in "the application …". */
  readonly cause?: string;
}

/** How input of the application that was refused is reported. */
export function refusal(code: ClientRefusal, why: string): AppProblem {
  return { kind: 'refused', text: `the application sent what can't be taken (${code}): ${why}` };
}
