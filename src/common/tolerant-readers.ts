/**
 * Readers for JSON from another release. A reader never fails: a value that is absent or has another type
 * yields a default, or undefined for an optional field. A table of readers declares an object once, because
 * `Fields` derives its type:
 *
 *     const DISK = { free_bytes: number, label: optional(text) };
 *     type Disk = Fields<typeof DISK>;    // { free_bytes: number; label?: string }
 */
export type Reader<Value> = (value: unknown) => Value;

type Table = Readonly<Record<string, Reader<unknown>>>;
type OptionalIn<T extends Table> = {
  [K in keyof T]: undefined extends ReturnType<T[K]> ? K : never;
}[keyof T];

/** The type of the objects that a table reads. */
export type Fields<T extends Table> = { readonly [K in keyof Omit<T, OptionalIn<T>>]: ReturnType<T[K]> } & {
  readonly [K in keyof Pick<T, OptionalIn<T>>]?: ReturnType<T[K]>;
};

/** A table for a type that is declared elsewhere. It must name the optional fields too. */
export type ReadersOf<Shape> = { readonly [K in keyof Required<Shape>]: Reader<Shape[K]> };

export const maybeNumber: Reader<number | undefined> = (value) =>
  typeof value === 'number' ? value : undefined;
export const maybeText: Reader<string | undefined> = (value) =>
  typeof value === 'string' ? value : undefined;
export const maybeTrue: Reader<true | undefined> = (value) => (value === true ? true : undefined);

export const number: Reader<number> = (value) => maybeNumber(value) ?? 0;
export const count: Reader<number> = (value) => Math.max(0, Math.trunc(number(value)));
export const text: Reader<string> = (value) => maybeText(value) ?? '';
export const numberOrNull: Reader<number | null> = (value) => maybeNumber(value) ?? null;
export const textOrNull: Reader<string | null> = (value) => maybeText(value) ?? null;
export const falseByDefault: Reader<boolean> = (value) => value === true;
export const trueByDefault: Reader<boolean> = (value) => value !== false;
export const texts: Reader<readonly string[]> = listOf(maybeText);

/** For a field that the receiver does not use. */
export const ignored: Reader<undefined> = () => undefined;

/** Leaves an absent field absent, where `read` would supply a default. */
export function optional<Value>(read: Reader<Value>): Reader<Value | undefined> {
  return (value) => (value === undefined ? undefined : read(value));
}

/** Leaves null as it is, where `read` would supply a default. */
export function nullable<Value>(read: Reader<Value>): Reader<Value | null> {
  return (value) => (value === null ? null : read(value));
}

export function orNull<Value>(read: Reader<Value | undefined>): Reader<Value | null> {
  return (value) => read(value) ?? null;
}

export function oneOf<const Choice>(choices: readonly Choice[]): Reader<Choice | undefined> {
  return (value) => choices.find((choice) => choice === value);
}

/** Drops the items for which `read` returns undefined. */
export function listOf<Item>(read: Reader<Item | undefined>): Reader<readonly Item[]> {
  return (value) => {
    const items: unknown[] = Array.isArray(value) ? value : [];
    return items.map((item) => read(item)).filter((item): item is Item => item !== undefined);
  };
}

export function fieldsOf(value: unknown): Readonly<Record<string, unknown>> {
  return typeof value === 'object' && value !== null ? (value as Record<string, unknown>) : {};
}

/** Reads the fields of `table`, and omits those that are undefined. */
export function object<Shape>(table: ReadersOf<Shape>): Reader<Shape> {
  return (value) => {
    const fields = fieldsOf(value);
    const entries = Object.entries<Reader<unknown>>(table).map(([name, read]) => [name, read(fields[name])]);
    return Object.fromEntries(entries.filter(([, field]) => field !== undefined)) as Shape;
  };
}

/** Returns undefined for an object in which a field of `needed` is absent or has another type. */
export function having<Shape>(needed: Table, read: Reader<Shape>): Reader<Shape | undefined> {
  return (value) => {
    const fields = fieldsOf(value);
    const is_complete = Object.entries(needed).every(([name, check]) => check(fields[name]) !== undefined);
    return is_complete ? read(value) : undefined;
  };
}

/**
 * Whether `read` finds every field as it expects it, and so supplies no default and drops no item. The value
 * may have further fields. This is for JSON that must be refused if it is wrong, and passed on unchanged
 * otherwise.
 */
export function conforms(value: unknown, read: Reader<unknown>): boolean {
  return contains(value, read(value));
}

function contains(whole: unknown, part: unknown): boolean {
  if (typeof part !== 'object' || part === null) return whole === part;
  if (typeof whole !== 'object' || whole === null || lengthOf(whole) !== lengthOf(part)) return false;
  return Object.entries(part).every(([name, field]) => contains(fieldsOf(whole)[name], field));
}

/** Undefined for an object that is not an array. */
function lengthOf(value: object): number | undefined {
  return Array.isArray(value) ? value.length : undefined;
}
