import type {
  CopyProgress,
  DirectoryReport,
  Exposure,
  HeldBack,
  KeptStatus,
  UnreplicatedPaths,
} from '../../../cluster/program/program-status.js';
import type { PortMapping } from '../../../cluster/program/port-mappings.js';
import {
  falseByDefault,
  having,
  ignored,
  listOf,
  maybeNumber,
  maybeText,
  number,
  numberOrNull,
  object,
  oneOf,
  optional,
  orNull,
  text,
  textOrNull,
  texts,
  type Reader,
} from '../../../common/tolerant-readers.js';

export const quantiles = having(
  { p50_ms: maybeNumber, p99_ms: maybeNumber },
  object<HeldBack>({ p50_ms: number, p99_ms: number }),
);

const directory = having(
  { path: maybeText },
  object<DirectoryReport>({
    path: text,
    files: number,
    watches: number,
    max_watches: numberOrNull,
    costly: texts,
    set_aside: texts,
    discarded: optional(texts),
  }),
);

const copyKind = oneOf(['adoption', 'checkout']);

const copy = having(
  { kind: copyKind },
  object<CopyProgress>({
    kind: (value) => copyKind(value) ?? 'checkout',
    done_bytes: number,
    total_bytes: number,
    remaining_ms: ignored,
  }),
);

/** Reads the status of the managed program in another member's report; null if it has no program. */
export const programStatus: Reader<KeptStatus | null> = orNull(
  having(
    { program: maybeText, file: maybeText },
    object<KeptStatus>({
      program: text,
      file: text,
      pid: maybeNumber,
      health: maybeText,
      connections: maybeNumber,
      bytes: number,
      epoch: number,
      starts: number,
      runs_on: textOrNull,
      since_ms: numberOrNull,
      unkept: texts,
      unreplicated: optional(object<UnreplicatedPaths>({ databases: texts, files: texts })),
      directory,
      copy,
      ports: texts,
      held_back: orNull(quantiles),
      response_time: quantiles,
      problem: textOrNull,
      exposed: optional(object<Exposure>({ addresses: texts, clients: texts })),
      in_use: optional(texts),
      missed_write: maybeText,
      // Each node displays its own values of these.
      url: ignored,
      tcp_address: ignored,
      primary: ignored,
      failovers: ignored,
      volume_problem: ignored,
      holds_requests: ignored,
      awaited_primary: ignored,
    }),
  ),
);

const mappings = listOf(
  object<PortMapping>({ proxy_port: number, program_port: number, is_loopback: falseByDefault }),
);

/** Reads a member's `--front` flags. */
export const portMappings: Reader<readonly PortMapping[] | undefined> = (value) =>
  Array.isArray(value) ? mappings(value) : undefined;
