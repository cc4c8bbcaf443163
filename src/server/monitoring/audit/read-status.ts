/** Reads the `AuditStatus` of another member, which may run another release. */
import { UNCOMPARED_REASONS, type AuditStatus } from '../../../app/audit/status.js';
import {
  count,
  falseByDefault,
  having,
  listOf,
  maybeNumber,
  maybeText,
  object,
  oneOf,
  orNull,
  text,
  type Reader,
} from '../../../common/tolerant-readers.js';
import { DOUBT_STAGES } from '../../../journal/application-metadata.js';

export type StateDoubt = NonNullable<AuditStatus['doubt']>;
export type SetAside = AuditStatus['set_aside'][number];

const equal = having(
  { entry: maybeNumber, age_ms: maybeNumber },
  object<NonNullable<AuditStatus['equal']>>({ entry: count, age_ms: count }),
);

/** An unknown stage is still a doubt. */
const doubt = having(
  { entry: maybeNumber },
  object<StateDoubt>({
    stage: (value) => oneOf(DOUBT_STAGES)(value) ?? 'unexplained',
    entry: count,
    is_response: falseByDefault,
    detail: text,
  }),
);

/** A file of an unknown kind counts as one that the operator must inspect. */
const setAside = having(
  { path: maybeText },
  object<SetAside>({
    kind: (value) => oneOf(['leader', 'follower'])(value) ?? 'unexplained',
    from: count,
    to: count,
    path: text,
  }),
);

export const auditStatus: Reader<AuditStatus | undefined> = having(
  { repairs: maybeNumber },
  object<AuditStatus>({
    equal: orNull(equal),
    uncompared: orNull(oneOf(UNCOMPARED_REASONS)),
    doubt: orNull(doubt),
    undecided_at: orNull(maybeNumber),
    postponed_at: orNull(maybeNumber),
    set_aside: listOf(setAside),
    repairs: count,
  }),
);
