/**
 * The headings of spec.md that the conformance suite cites, without numbers. A test verifies that they exist.
 */
export const CLAUSES = [
  'Overview',
  'Messages',
  'Promise',
  'Nack',
  'Heartbeat',
  'ClientResponse',
  'ClientRedirect',
  'ClientConn',
  'Done',
  'Objects',
  'Datagrams',
  'Streams',
  'Rounds',
  'On Prepare(e, r) from p',
  'On AcceptRequest(e, r, d) from p',
  'Heartbeats',
  'Campaign',
  'Start of a term',
  'Counting votes',
  'End of a term',
  'Commit notifications',
  'Catch-up',
  'Liveness',
  'Write ordering',
  'Greetings',
  'Connecting',
  'Sessions',
  'Exactly-once execution',
  'Responses',
  'Reads',
  'Watches',
  'Determinism',
  'Connecting an application',
  'Application protocol',
  'Checkpoints',
  'Time',
  'Alarms',
  'Errors',
  'Maximum value size',
  'Large values',
] as const;

export type Clause = (typeof CLAUSES)[number];

/** Formats a clause as a reference to spec.md. */
export function citation(clause: Clause): string {
  return `spec.md, ${JSON.stringify(clause)}`;
}
