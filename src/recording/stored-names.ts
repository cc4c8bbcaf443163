/**
 * The fields and event types that have another name in recordings than in the code. Recordings keep the
 * original names, so that each release reads those of earlier ones. Add a row when you rename a field of the
 * core's state or of an event.
 */

/** `parent` is the field that holds the object. It is needed only if fields share a stored name. */
type Row = readonly [name: string, stored: string, parent?: string];

const FIELDS: readonly Row[] = [
  ['term', 'reign'],
  ['active_version', 'deciding'],
  ['actions_digest', 'wishes'],
  ['not_ready', 'obstacle'],
  ['commit_notification', 'notice'],
  ['commit_indexes', 'heard', 'catchup'],
  ['failed_peers', 'fruitless'],
  ['waiting_connections', 'patient'],
  ['system_entries', 'said', 'clients'],
  ['transport', 'way'],
  ['result', 'said', 'transport'],
  ['response', 'said'],
  ['check', 'probe'],
  ['checks', 'probes'],
  ['follower_requests', 'asking'],
  ['first_read_index_request', 'first_question'],
  ['read_index_request', 'question'],
  ['read_index_requests', 'questions'],
  ['last_response', 'told'],
  ['request_no', 'question', 'last_response'],
  ['fast_quorum', 'quick'],
  ['recipients', 'few'],
  ['blocks_election', 'bars'],
  ['extra_cost', 'drawn'],
  ['cache', 'given'],
  ['submitted', 'asked', 'reads'],
  ['requested', 'asked'],
];

const EVENT_TYPES: readonly Row[] = [
  ['system-entry', 'say'],
  ['large-value-transport', 'way'],
  ['not-ready', 'obstacle'],
];

const STORED_FIELDS = new Map(FIELDS.map(([name, stored]) => [name, stored]));
const FIELD_NAMES = new Map(FIELDS.map(([name, stored, parent = '']) => [`${parent}.${stored}`, name]));

export function storedField(name: string): string {
  return STORED_FIELDS.get(name) ?? name;
}

/** The inverse of `storedField`. Messages have the field names of the wire format. */
export function restoredField(stored: string, parent: string): string {
  if (parent === 'message') return stored;
  return FIELD_NAMES.get(`${parent}.${stored}`) ?? FIELD_NAMES.get(`.${stored}`) ?? stored;
}

export function storedType(type: string): string {
  return EVENT_TYPES.find(([name]) => name === type)?.[1] ?? type;
}

export function restoredType(type: string): string {
  return EVENT_TYPES.find(([, stored]) => stored === type)?.[0] ?? type;
}
