/**
 * The declaration of a flag of `start` or `cluster`. One row yields the option and its help, the type of its
 * value, the setting in a configuration file, the environment variable and the library option:
 *
 *     idleMs: { value: '<ms>', help: 'idle timeout', parse: milliseconds, default: 300_000, sets: 'idle_ms' }
 *
 * The key is the flag's name in camel case, as commander reports it. Each feature has a table of such rows, in
 * the order of the help, and `node-flags.ts` lists the tables.
 */
import { Option } from 'commander';
import { list } from '../../common/english-list.js';
import { OptionError, type AgentOptions } from '../../options/options.js';
import type { ListenerLimits } from '../../net/clients/listener-options.js';

export interface Flag {
  /** The placeholder for the value, such as `<ms>`, or `[url]` if it is optional. Absent for a switch. */
  readonly value?: string;
  /** Absent for a hidden flag, which only paxosd passes to its own nodes. */
  readonly help?: string;
  /** What applies if the flag is absent. It is only displayed: the code that uses the value supplies it. */
  readonly default?: string | number;
  /** The value if the flag is absent, for one that no library option supplies. */
  readonly preset?: string | number;
  /** Whether `--help` describes it, because a first cluster needs it. `paxosd help` describes all flags. */
  readonly is_basic?: true;

  readonly choices?: readonly string[];
  /** Converts one occurrence, or throws. */
  readonly parse?: (text: string) => unknown;
  /** Each occurrence appends to a list. */
  readonly is_repeated?: true;
  /** Validates one occurrence of a repeated flag. `before` has the earlier ones. */
  readonly check?: (text: string, before: readonly string[]) => void;
  readonly is_required?: true;
  /** The flags without which it would have no effect, and is refused. */
  readonly requires?: readonly string[];
  /** The keys of the flags with which it is refused. */
  readonly conflicts?: readonly string[];
  /** An environment variable that sets it, even on a command that is otherwise configured by flags. */
  readonly variable?: string;

  /** The library option that receives the value unchanged. */
  readonly sets?: keyof AgentOptions | keyof ListenerLimits;
  /** It describes one node, so neither a new member nor `paxosd setup` copies it to another. */
  readonly is_own?: true;
  /** `paxosd cluster` lacks it. */
  readonly is_start_only?: true;
  /** Returns the text of one value for the node with this index in `paxosd cluster`. The default is `String`. */
  readonly format?: (value: never, node: number) => string;
  /** `paxosd cluster` does not pass it to its nodes. */
  readonly is_withheld?: true;
}

export type FlagTable = Readonly<Record<string, Flag>>;

/** The parsed values of a table's flags. */
export type FlagValues<Table extends FlagTable> = {
  readonly [Key in keyof Table]?: Table[Key] extends { is_repeated: true }
    ? readonly ValueOf<Table[Key]>[]
    : ValueOf<Table[Key]>;
};

type ValueOf<Row> = Row extends { parse: (text: string) => infer Parsed }
  ? Parsed
  : Row extends { choices: readonly (infer Choice)[] }
    ? Choice
    : Row extends { value: `[${string}]` }
      ? string | true
      : Row extends { value: string }
        ? string
        : true;

/** Returns `--idle-ms` for `idleMs`. */
export function flagName(key: string): string {
  return `--${key.replaceAll(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`)}`;
}

export function optionOf(key: string, flag: Flag): Option {
  const { value, help, parse = (text) => text } = flag;
  const description = flag.default === undefined ? help : `${help} (default: ${flag.default})`;
  const option = new Option(value === undefined ? flagName(key) : `${flagName(key)} ${value}`, description);
  if (help === undefined) option.hideHelp();
  if (flag.preset !== undefined) option.default(flag.preset);
  if (flag.choices !== undefined) option.choices(flag.choices);
  if (flag.is_repeated) {
    option.argParser((text, previous: readonly unknown[] | undefined) => {
      const before = previous ?? [];
      flag.check?.(text, before.map(String));
      return [...before, parse(text)];
    });
  } else if (flag.parse !== undefined) {
    option.argParser(parse);
  }
  if (flag.is_required) option.makeOptionMandatory();
  if (flag.conflicts !== undefined) option.conflicts([...flag.conflicts]);
  if (flag.variable !== undefined) option.env(flag.variable);
  return option;
}

export interface GivenFlag {
  /** As it is typed, such as `--idle-ms`. */
  readonly name: string;
  readonly flag: Flag;
  readonly value: unknown;
}

/** Returns the flags of `table` that have a value. */
export function givenFlags(table: FlagTable, values: object): GivenFlag[] {
  const by_key = new Map<string, unknown>(Object.entries(values));
  return Object.entries(table)
    .map(([key, flag]) => ({ name: flagName(key), flag, value: by_key.get(key) }))
    .filter(({ value }) => value !== undefined);
}

/** Throws an OptionError for the first flag of `table` that is given without those that it requires. */
export function checkRequirements(table: FlagTable, values: object): void {
  const present = new Set(
    Object.entries(values).flatMap(([key, value]) => (value === undefined ? [] : flagName(key))),
  );
  for (const { name, flag } of givenFlags(table, values)) {
    const { requires = [] } = flag;
    if (requires.some((other) => !present.has(other))) {
      throw new OptionError(`${name}: requires ${list(requires)}`);
    }
  }
}
