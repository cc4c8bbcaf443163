import type { Request } from './decree.js';
import { MAX_ROUND } from './limits.js';
import type { Value } from './value.js';

/**
 * The field types of messages. `message.ts` describes each message by its fields, in wire order. Its
 * TypeScript type, its validator, writer and readers in `src/wire`, and its schema are all derived from that
 * description.
 */
export type Field = NumberField | FlagField | TextField | ValueField | RequestField | ObjectField | ListField;

export type Fields = Readonly<Record<string, Field>>;

/** A bounded integer. `held` never exists at run time; it only carries the branded type. */
export interface NumberField<Held extends number = number> {
  readonly kind: 'number';
  readonly least: number;
  readonly most: number;
  readonly held?: Held;
}

export interface FlagField {
  readonly kind: 'flag';
}

/** Any string; or an IPv4 address, a host or a port, each of which may be empty. */
export interface TextField {
  readonly kind: 'text' | 'address' | 'host' | 'port';
}

/** A value, encoded like any string. */
export interface ValueField {
  readonly kind: 'value';
}

/**
 * The request object. It may repeat the message's entry and value, or be the only place that has them
 * (spec.md, "Encoding").
 */
export interface RequestField {
  readonly kind: 'request';
  /** Whether it is written even if all its fields are zero. */
  readonly required: boolean;
  readonly entry: boolean;
  readonly value: boolean;
}

export interface ObjectField<Within extends Fields = Fields> {
  readonly kind: 'object';
  readonly required: boolean;
  readonly fields: Within;
}

/** A list of objects with these fields. The empty list is the zero value. */
export interface ListField<Within extends Fields = Fields> {
  readonly kind: 'list';
  readonly fields: Within;
}

/** A field that may also be absent inside the core, instead of defaulting to its zero value. */
export type Optional<Of extends Field> = Of & { readonly optional: true };

export function optional<Of extends Field>(field: Of): Optional<Of> {
  return { ...field, optional: true };
}

/** A non-negative integer that every language represents exactly. */
export function counter<Held extends number = number>(): NumberField<Held> {
  return { kind: 'number', least: 0, most: Number.MAX_SAFE_INTEGER };
}

/** A round of at least `least`. */
export function rounds<Held extends number>(least: number): NumberField<Held> {
  return { kind: 'number', least, most: MAX_ROUND - 1 };
}

type Held<Of> =
  Of extends NumberField<infer Number>
    ? Number
    : Of extends FlagField
      ? boolean
      : Of extends RequestField
        ? Request
        : Of extends ObjectField<infer Within>
          ? Holding<Within>
          : Of extends ListField<infer Within>
            ? readonly Holding<Within>[]
            : Of extends ValueField
              ? Value
              : string;

/** The flat object type for these fields. All properties are required except the `Optional` ones. */
export type Holding<Of extends Fields> = {
  readonly [Name in keyof Of as Of[Name] extends Optional<Field> ? never : Name]: Held<Of[Name]>;
} & {
  readonly [Name in keyof Of as Of[Name] extends Optional<Field> ? Name : never]?: Held<Of[Name]>;
};
