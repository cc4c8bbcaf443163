const ELECTION = 'another node started an election';
const ELECTED = 'another node was elected';

/**
 * The core's reasons that name a rule of the protocol, as the laboratory needs them, and their meaning for an
 * operator.
 */
export const STEP_DOWN_TEXTS: ReadonlyMap<string, string> = new Map([
  ['its own acceptor has promised a higher round', ELECTION],
  ['another agent has promised a higher round', ELECTION],
  ['its round is promised to another agent', ELECTION],
  ['another agent leads at a higher round', ELECTED],
  ['a different value was chosen for an entry that it proposed', ELECTED],
  ['the session ids of its round are exhausted', 'further client sessions require a new election'],
]);

const TRANSFER = 'leadership transfer: ';

/** Words the reason for a step-down for the log and the status page. The result is only displayed. */
export function stepDownText(reason: string): string {
  const is_completed_transfer =
    reason.startsWith(TRANSFER) && STEP_DOWN_TEXTS.has(reason.slice(TRANSFER.length));
  return is_completed_transfer ? 'planned leadership transfer' : (STEP_DOWN_TEXTS.get(reason) ?? reason);
}
