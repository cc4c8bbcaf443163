import type { Argument, Command, Option } from 'commander';

/** The kind of value that an argument or flag takes. An array lists the allowed choices. */
export type Kind = 'file' | 'directory' | 'command' | 'text' | readonly string[];

export interface Flag {
  /** Such as `-h` and `--help`. */
  readonly names: readonly string[];
  /** As shown in the help, such as `--key <file>`. */
  readonly term: string;
  /** Such as `<file>`; undefined if the flag requires no value. */
  readonly value: string | undefined;
  readonly kind: Kind;
  /** Includes the default, choices and environment variable. */
  readonly help: string;
  /** The heading under which the help lists it; empty if the command's flags are not grouped. */
  readonly group: string;
}

export interface Positional {
  /** As shown in the usage, such as `<dir...>`. */
  readonly term: string;
  readonly name: string;
  readonly kind: Kind;
  readonly help: string;
  readonly is_repeated: boolean;
}

/** A command's definition, extracted from commander. */
export interface Outline {
  /** Subcommand names that lead to this command; empty for the program itself. */
  readonly path: readonly string[];
  readonly usage: string;
  readonly summary: string;
  /** As in `Flag`. */
  readonly group: string;
  readonly description: string;
  readonly flags: readonly Flag[];
  readonly positionals: readonly Positional[];
  readonly commands: readonly Outline[];
}

/** Kinds by placeholder. Any other placeholder is free text and is not completed. */
const KINDS: Readonly<Record<string, Kind>> = {
  file: 'file',
  database: 'file',
  dir: 'directory',
  backup: 'directory',
  command: 'command',
};

/** Describes a command and its subcommands for the generators of documentation and completions. */
export function outlineOf(command: Command, path: readonly string[] = []): Outline {
  const help = command.createHelp();
  const commands = help.visibleCommands(command);
  const names = commands.map((each) => each.name());
  return {
    path,
    usage: help.commandUsage(command),
    summary: help.subcommandDescription(command),
    group: command.helpGroup().replace(/:$/, ''),
    description: command.description(),
    flags: help
      .visibleOptions(command)
      .map((option) => ({ ...flagOf(option), help: help.optionDescription(option) })),
    positionals: command.registeredArguments.map((argument) => ({
      ...positionalOf(argument),
      help: help.argumentDescription(argument),
    })),
    commands: commands.map((each) => {
      const inner = outlineOf(each, [...path, each.name()]);
      // The argument of `help` is the name of a sibling command.
      const positionals = inner.positionals.map((place) => ({ ...place, kind: names }));
      return each.name() === 'help' ? { ...inner, positionals } : inner;
    }),
  };
}

function flagOf({ short, long, flags, argChoices, helpGroupHeading = '' }: Option): Omit<Flag, 'help'> {
  const value = /<.*>$/.exec(flags)?.[0];
  const names = [short, long].filter((name) => name !== undefined);
  return {
    names,
    term: flags,
    value,
    kind: argChoices ?? kindOf(value),
    group: helpGroupHeading.replace(/:$/, ''),
  };
}

function positionalOf(argument: Argument): Omit<Positional, 'help'> {
  const name = argument.name();
  const inner = argument.variadic ? `${name}...` : name;
  return {
    term: argument.required ? `<${inner}>` : `[${inner}]`,
    name,
    kind: argument.argChoices ?? kindOf(name),
    is_repeated: argument.variadic,
  };
}

function kindOf(placeholder = ''): Kind {
  return KINDS[placeholder.replaceAll(/[<>]/g, '')] ?? 'text';
}

/** Splits commands or flags by their help group, in the order of the help. */
export function byGroup<Item extends Flag | Outline>(items: readonly Item[]): [string, Item[]][] {
  const groups = [...new Set(items.map(({ group }) => group))];
  return groups.map((group) => [group, items.filter((item) => item.group === group)]);
}

/** Returns a command and all its descendants. */
export function allOf(outline: Outline): Outline[] {
  return [outline, ...outline.commands.flatMap(allOf)];
}
