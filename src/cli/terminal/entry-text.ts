/** Formats one entry of the log, for `paxosd journal --entry`. */
import { configurationOf } from '../../core/types/configuration.js';
import { isNoOp, type Decree } from '../../core/types/decree.js';
import { isKeyId } from '../../core/types/message.js';
import { entryOfKey } from '../../core/types/pending-action.js';
import { systemEntryOf, type CallOutcome, type SystemEntry } from '../../core/types/system-entry.js';
import { textOf } from '../../core/types/value.js';
import { describeDecree, escapeControls } from '../../journal/print.js';

export interface LoggedEntry {
  readonly entry: number;
  readonly decree: Decree;
  /** Undefined if the log has no time for it. */
  readonly time_ms: number | undefined;
}

/** The fields of the JSON that depend on the entry's kind. */
type Content =
  | { readonly kind: 'request'; readonly session: number; readonly number: number; readonly value: string }
  | { readonly kind: 'alarm' | 'call-start'; readonly requested_by: number; readonly value: null }
  | {
      readonly kind: 'call-result';
      readonly requested_by: number;
      readonly outcome: CallOutcome;
      readonly value: string;
    }
  | { readonly kind: 'configuration'; readonly value: string }
  | { readonly kind: 'time' | 'no-op'; readonly value: null };

function contentOf(decree: Decree): Content {
  if (configurationOf(decree) !== undefined) return { kind: 'configuration', value: describeDecree(decree) };
  if (isNoOp(decree)) return { kind: 'no-op', value: null };
  const own = systemEntryOf(decree);
  if (own !== undefined) return systemContentOf(own);
  return { kind: 'request', session: decree.id, number: decree.no, value: textOf(decree.value) };
}

function systemContentOf({ of, outcome, answer = '', begins }: SystemEntry): Content {
  if (of === undefined) return { kind: 'time', value: null };
  const requested_by = entryOfKey(of);
  if (outcome !== undefined) return { kind: 'call-result', requested_by, outcome, value: answer };
  return { kind: begins === undefined ? 'alarm' : 'call-start', requested_by, value: null };
}

function describeKind(content: Content): string {
  const origin =
    'requested_by' in content ? `that entry ${content.requested_by.toLocaleString('en')} requested` : '';
  switch (content.kind) {
    case 'request':
      if (isKeyId(content.session)) return 'a request with an idempotency key';
      return `request ${content.number} of session ${content.session}`;
    case 'alarm':
      return `an alarm or the deadline of a call ${origin}`;
    case 'call-start':
      return `the start of a call ${origin}`;
    case 'call-result':
      return `the result "${content.outcome}" of a call ${origin}`;
    case 'configuration':
    case 'time':
    case 'no-op':
      return content.kind;
  }
}

export function entryText({ entry, decree, time_ms }: LoggedEntry): string {
  const content = contentOf(decree);
  const lines = [
    `Entry:  ${entry.toLocaleString('en')}`,
    `Time:   ${time_ms === undefined ? 'not in the log' : new Date(time_ms).toISOString()}`,
    `Kind:   ${describeKind(content)}`,
    ...(content.value === null ? [] : [`Value:  ${content.value}`]),
  ];
  // A client chooses the value, and must not control the operator's terminal.
  return lines.map((line) => `${escapeControls(line)}\n`).join('');
}

export function entryJson({ entry, decree, time_ms }: LoggedEntry): string {
  return `${escapeControls(JSON.stringify({ entry, time_ms: time_ms ?? null, ...contentOf(decree) }))}\n`;
}
