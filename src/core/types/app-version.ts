import type { Entry } from './ids.js';
import { mutants } from './mutants.js';

/** What an entry of the log says about the application (spec.md, "Application versions"). */
export interface VersionChange {
  /** The version that decides from now on what becomes of an entry. */
  readonly version: string;
  /**
   * The version begins with the state to which the entries below this one have led, and decides all entries from there on. Absent:
   * it has decided all that lies before, too.
   */
  readonly from?: Entry;
  /** What clients were told about this entry and later ones doesn't hold any more: an operator has said so. */
  readonly void_from?: Entry;
}

/** The version of the application that decides, as the log says. */
export interface ActiveVersion extends VersionChange {
  /** The entry that says so. */
  readonly at: Entry;
}

/** Whether an application of the version `own` decides. One whose version can't be told is taken for one that does. */
export function isActiveVersion(
  deciding: Pick<VersionChange, 'version'> | undefined,
  own: string | undefined,
): boolean {
  return (
    deciding === undefined || own === undefined || own === deciding.version || mutants.any_version_decides
  );
}

/** Whether that version may begin with the state to which the entries below `state` have led, as another node has saved it. */
export function mayBegin({ from, at }: ActiveVersion, state: Entry): boolean {
  return from === undefined || state === from || state > at || mutants.older_state_answers;
}

/** An entry that ends the application, and was passed over for that (spec.md, "Skipping an entry"). */
export interface Skip {
  readonly entry: Entry;
  /** The entry that says so. */
  readonly at: Entry;
}

/**
 * Whether an application may go on from the state to which the entries below `state` have led. One from between the two entries of a skip
 * has executed what nobody is to execute.
 */
export function respectsSkips(skips: readonly Skip[], state: Entry): boolean {
  return skips.every(({ entry, at }) => state <= entry || state > at);
}

/** Of anything else than a list of skips, those that are in it. */
export function readSkips(input: unknown): Skip[] {
  if (!Array.isArray(input)) return [];
  return (input as unknown[]).flatMap((one) => {
    const { entry, at } = (one ?? {}) as Readonly<Record<string, unknown>>;
    return isEntry(entry) && isEntry(at) ? [{ entry, at }] : [];
  });
}

/** The entry that is to be passed over; undefined for what says nothing of that. */
export function readSkip(input: unknown): Entry | undefined {
  const { skip } = (input ?? {}) as Readonly<Record<string, unknown>>;
  return isEntry(skip) ? skip : undefined;
}

/** Undefined for what says nothing of an application. */
export function readVersionChange(input: unknown): VersionChange | undefined {
  const { version, from, void_from } = (input ?? {}) as Readonly<Record<string, unknown>>;
  if (typeof version !== 'string' || version === '') return undefined;
  if (![from, void_from].every((entry) => entry === undefined || isEntry(entry))) return undefined;
  return {
    version,
    ...(isEntry(from) && { from }),
    ...(isEntry(void_from) && { void_from }),
  };
}

function isEntry(input: unknown): input is Entry {
  return Number.isSafeInteger(input) && Number(input) >= 0;
}

/** Undefined for anything else. */
export function readActiveVersion(input: unknown): ActiveVersion | undefined {
  const change = readVersionChange(input);
  const { at } = (input ?? {}) as Readonly<Record<string, unknown>>;
  return change !== undefined && isEntry(at) ? { ...change, at } : undefined;
}
