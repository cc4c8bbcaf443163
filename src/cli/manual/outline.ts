import type { Argument, Command, Option } from 'commander';

/** What is expected in a place of the command line; a list: one of these words. */
export type Kind = 'file' | 'directory' | 'command' | 'text' | readonly string[];

export interface Flag {
  /** Such as `-h` and `--help`. */
  readonly names: readonly string[];
  /** Such as `<file>`; undefined if nothing comes behind it. */
  readonly value: string | undefined;
  readonly kind: Kind;
  /** With its default, and what else there is to know. */
  readonly help: string;
}

export interface Positional {
  /** As the usage has it, such as `<dir...>`. */
  readonly term: string;
  readonly name: string;
  readonly kind: Kind;
  readonly help: string;
  readonly is_repeated: boolean;
}

/** A command as the argument library knows it. */
export interface Outline {
  /** The words in front of its own flags; of the whole program none. */
  readonly path: readonly string[];
  readonly usage: string;
  readonly summary: string;
  readonly description: string;
  readonly flags: readonly Flag[];
  readonly places: readonly Positional[];
  readonly commands: readonly Outline[];
}

/** What the placeholders in flags and arguments stand for; all others want a text that nobody can guess. */
const KINDS: Readonly<Record<string, Kind>> = {
  file: 'file',
  database: 'file',
  dir: 'directory',
  backup: 'directory',
  command: 'command',
};

/** Lists a command, with what is in it, for those who write of it in another form than its `--help`. */
export function outlineOf(command: Command, path: readonly string[] = []): Outline {
  const help = command.createHelp();
  const commands = help.visibleCommands(command);
  const names = commands.map((each) => each.name());
  return {
    path,
    usage: help.commandUsage(command),
    summary: help.subcommandDescription(command),
    description: command.description(),
    flags: help
      .visibleOptions(command)
      .map((option) => ({ ...flagOf(option), help: help.optionDescription(option) })),
    places: command.registeredArguments.map((argument) => ({
      ...positionalOf(argument),
      help: help.argumentDescription(argument),
    })),
    commands: commands.map((each) => {
      const inner = outlineOf(each, [...path, each.name()]);
      // The one that explains the others takes their names.
      const places = inner.places.map((place) => ({ ...place, kind: names }));
      return each.name() === 'help' ? { ...inner, places } : inner;
    }),
  };
}

function flagOf({ short, long, flags, argChoices }: Option): Omit<Flag, 'help'> {
  const value = /<.*>$/.exec(flags)?.[0];
  const names = [short, long].filter((name) => name !== undefined);
  return { names, value, kind: argChoices ?? kindOf(value) };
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

/** A command and all that are in it, however deep. */
export function allOf(outline: Outline): Outline[] {
  return [outline, ...outline.commands.flatMap(allOf)];
}
