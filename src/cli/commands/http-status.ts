import type { Ajv2020 } from 'ajv/dist/2020.js';
import type { Address, AgentStatus } from '../../index.js';
import type { Credentials } from '../../keys/credentials.js';
import type { ShownView } from '../terminal/status-details.js';
import { explainHttp, fetchText, NOT_A_NODE } from './http-text.js';

/** A status takes a few kilobytes. The limit guards against a server that is not a node. */
const MAX_BODY_BYTES = 1024 * 1024;

export type StatusResponse<Status = AgentStatus> =
  | { readonly ok: true; readonly status: Status }
  | { readonly ok: false; readonly error: string };

const count = { type: 'integer', minimum: 0 };
const count_or_null = { type: ['integer', 'null'], minimum: 0 };
const texts = { type: 'array', items: { type: 'string' } };
const text_or_null = { type: ['string', 'null'] };
const object = (properties: Record<string, object>, optional: readonly string[] = []): object => ({
  type: 'object',
  properties,
  required: Object.keys(properties).filter((name) => !optional.includes(name)),
});

const snapshot = object({ entry: count, bytes: count, total_bytes: count }, ['total_bytes']);

/** Schema of the displayed status fields. Additional fields from later releases are allowed. */
const SHOWN = object(
  {
    address: { type: 'string' },
    role: { enum: ['leader', 'candidate', 'follower'] },
    leader: text_or_null,
    ready: { type: 'boolean' },
    promised_round: { type: 'integer' },
    entries: object({
      accepted: count,
      chosen: count,
      applied: count_or_null,
      known_chosen_elsewhere: count,
    }),
    peers: {
      type: 'array',
      items: object({
        address: { type: 'string' },
        last_message: text_or_null,
        last_heard_ms_ago: { type: ['number', 'null'] },
        committed: count,
      }),
    },
    journal: object({ segments: count, begun: count, bytes: count, unflushed: count }),
    app: object(
      {
        state: { type: 'string' },
        pid: count,
        restarts: count,
        failing_entry: count_or_null,
        hanging_entry: count_or_null,
        differs_at: count,
        busy: text_or_null,
        done: count_or_null,
        state_bytes: count,
        replay_to: count,
      },
      [
        'busy',
        'done',
        'state_bytes',
        'replay_to',
        'pid',
        'restarts',
        'failing_entry',
        'hanging_entry',
        'differs_at',
      ],
    ),
    pid: count,
    security: object({
      key: text_or_null,
      is_open: { type: 'boolean' },
      unsealed: texts,
      keys: { type: 'object', additionalProperties: count },
      plain: texts,
      anonymous: texts,
    }),
    alarms: object({
      open: count,
      next_ms: { type: ['number', 'null'] },
      late_ms: { type: 'number' },
      is_heard: { type: 'boolean' },
    }),
    calls: object({
      open: {
        type: 'array',
        items: object({
          name: { type: 'string' },
          open: count,
          is_named: { type: 'boolean' },
          tries: count,
          next_in_ms: { type: ['number', 'null'] },
          reason: { type: 'string' },
        }),
      },
    }),
    backup: object({
      url: { type: 'string' },
      lag_ms: count,
      restorable_from_at_ms: { type: ['number', 'null'], minimum: 0, maximum: 8.64e15 },
      verified_at_ms: { type: ['number', 'null'] },
      problems: { type: 'array', items: object({ text: { type: 'string' }, advice: { type: 'string' } }) },
      requests: object({ put: count }),
    }),
    snapshots: object(
      {
        log_from: count,
        kept: { type: 'array', items: snapshot },
        coming: { anyOf: [snapshot, { type: 'null' }] },
        load_io_bytes: count,
      },
      ['load_io_bytes'],
    ),
  },
  ['snapshots', 'security', 'alarms', 'calls', 'backup'],
);

const text = { type: 'string' };
const number_or_null = { type: ['number', 'null'] };
const quantiles = {
  ...object({ p50_ms: { type: 'number' }, p99_ms: { type: 'number' } }),
  type: ['object', 'null'],
};

/** Schema of the displayed fields of `/cluster`. */
const SHOWN_VIEW = object(
  {
    leader: count_or_null,
    voters: count,
    answering: count,
    may_fail: { type: 'integer' },
    members: {
      type: 'array',
      items: object({
        id: count,
        address: text,
        role: text,
        state: text,
        behind: number_or_null,
        last_heard_ms_ago: number_or_null,
        release: text_or_null,
        report: { type: ['object', 'null'] },
      }),
    },
    troubles: { type: 'array', items: object({ text, advice: text, command: text }, ['command']) },
    kept: {
      ...object(
        {
          member: count_or_null,
          file: text,
          bytes: count,
          unkept: texts,
          url: text,
          tcp_address: text,
          costly: texts,
          unreplicated: object({ databases: texts }),
          held_back: quantiles,
          response_time: quantiles,
        },
        ['url', 'tcp_address', 'costly', 'unreplicated', 'response_time'],
      ),
      type: ['object', 'null'],
    },
    plots: object({ median_ms: { type: 'array', items: number_or_null } }),
    backup_state: object({ url: text, lag_ms: { type: 'number' }, verified_ms_ago: number_or_null }),
    versions: texts,
    placement: text,
    alarms: text,
    calls: text,
  },
  ['kept', 'backup_state', 'versions', 'placement', 'alarms', 'calls'],
);

let validator: Promise<Ajv2020> | undefined;

/** Imports ajv lazily: loading it takes longer than the request, and no other command needs it. */
async function newValidator(): Promise<Ajv2020> {
  const ajv = await import('ajv/dist/2020.js');
  return new ajv.Ajv2020({ strict: true, allowUnionTypes: true });
}

/**
 * Returns a function that fetches and validates a route. It never rejects; a failure is returned with its
 * remedy.
 */
function fetcherOf<Status>(path: string, schema: object, unexpected: string) {
  return async (
    target: Address,
    timeout_ms: number,
    credentials?: Credentials,
  ): Promise<StatusResponse<Status>> => {
    try {
      const { code, body } = await fetchText(target, path, {
        timeout_ms,
        max_bytes: MAX_BODY_BYTES,
        credentials,
      });
      const status: unknown = code === 200 ? JSON.parse(body) : undefined;
      validator ??= newValidator();
      const isValid = (await validator).compile<Status>(schema);
      return isValid(status) ? { ok: true, status } : { ok: false, error: unexpected };
    } catch (error) {
      return { ok: false, error: explainHttp(error, timeout_ms, credentials) };
    }
  };
}

/** Fetches a node's own status. */
export const fetchStatus = fetcherOf<AgentStatus>('/status', SHOWN, NOT_A_NODE);

/** Fetches a node's view of the cluster, which is the data of its status page. */
export const fetchView = fetcherOf<ShownView>(
  '/cluster',
  SHOWN_VIEW,
  'the node is starting, or runs release 0.1.0',
);
