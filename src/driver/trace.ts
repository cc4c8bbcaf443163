import type { Log } from '../common/logging.js';
import type { Effect } from '../core/types/effect.js';
import type { Event } from '../core/types/event.js';
import { MESSAGE_NAMES } from '../core/types/message.js';

type Details = Record<string, string | number | boolean>;

/** Logs each stage of an entry, from request to response, at level `debug`. */
export function traceEvent(log: Log, event: Event): void {
  switch (event.type) {
    case 'message': {
      const { message, from } = event;
      return log('debug', 'receive', `received ${nameOf(message)}`, { from, ...fieldsOf(message) });
    }
    case 'client': {
      const { message, connection } = event;
      return log('debug', 'request', `client sent ${nameOf(message)}`, {
        connection,
        ...fieldsOf(message),
      });
    }
    case 'app-response':
      return log('debug', 'app-response', 'application responded', { entry: event.entry });
    case 'read-answered':
      return log('debug', 'read-answered', 'application responded to a read', { ticket: event.ticket });
    case 'several':
      for (const one of event.events) traceEvent(log, one);
      return;
    case 'durable':
      return log('debug', 'durable', 'journal flushed', { position: event.position });
    default:
      return;
  }
}

export function traceEffect(log: Log, effect: Effect): void {
  switch (effect.type) {
    case 'persist': {
      const { record, position } = effect;
      const code = `persist-${record.verdict}` as const;
      return log('debug', code, `appending "${record.verdict}"`, { position, ...fieldsOf(record) });
    }
    case 'send': {
      const { message, to, after } = effect;
      return log('debug', 'send', `sending ${nameOf(message)}`, { to, after, ...fieldsOf(message) });
    }
    case 'reply': {
      const { message, connection } = effect;
      return log('debug', 'reply', `replying with ${nameOf(message)}`, { connection, ...fieldsOf(message) });
    }
    case 'read': {
      const { index, reads } = effect;
      return log('debug', 'read', 'submitting reads to the application', { index, reads: reads.length });
    }
    case 'committed':
      return log('debug', 'committed', 'commit index advanced', { committed: effect.committed });
    default:
      return;
  }
}

function nameOf(message: { readonly type: number }): string {
  return MESSAGE_NAMES[message.type] ?? `type ${message.type}`;
}

/** The fields that correlate log lines: the entry, the round and the client's request. */
function fieldsOf(data: object): Details {
  const fields: Details = {};
  const take = (source: object, names: readonly string[]): void => {
    for (const name of names) {
      const value: unknown = Reflect.get(source, name);
      if (typeof value === 'number') fields[name] = value;
    }
  };
  take(data, ['entry', 'round', 'committed']);
  if ('request' in data) take(data.request as object, ['id', 'no']);
  return fields;
}
