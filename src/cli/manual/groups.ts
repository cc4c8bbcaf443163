import { Help, type Command } from 'commander';
import { flagNamed, type NodeCommand } from '../arguments/node-flags.js';

/**
 * Names by heading, separated by spaces. The help lists headings and names in this order, so the usual ones
 * are first.
 */
type Groups = Readonly<Record<string, string>>;

export const COMMAND_GROUPS: Groups = {
  'Run nodes': 'cluster setup restart init start done config key',
  'Monitor a cluster': 'status members',
  'Operate a program (--run)': 'drill move-program exec copy',
  'Back up and restore': 'backup restore recover',
  'Change the members': 'add remove replace move transfer-leader',
  'Operate an application (--app)': 'audit rehearse accept-version rewrite skip post',
  'Diagnose and test': 'journal record replay bench conform lab',
};

/**
 * Groups the commands, and the flags of the commands that run nodes, by task. Call this after all are
 * defined.
 */
export function groupHelp(program: Command): void {
  const standard = new Help();
  program.configureHelp({
    groupItems,
    visibleCommands: (command) =>
      arrange(standard.visibleCommands(command), COMMAND_GROUPS, 'Other commands'),
  });
  for (const command of program.commands) {
    const name = command.name();
    if (name !== 'start' && name !== 'cluster') continue;
    command.configureHelp({
      groupItems,
      // Only `--help` itself has no group.
      visibleOptions: () =>
        standard
          .visibleOptions(command)
          .map((one) => one.helpGroup(one.helpGroupHeading ?? 'Other options:')),
      formatHelp: (_command, help) =>
        command.args.some((word) => word === '--help' || word === '-h')
          ? briefHelp(command, name, help)
          : standard.formatHelp.call(help, command, help),
    });
  }
}

/** Describes the flags that a first cluster needs, and only names the others. */
function briefHelp(command: Command, name: NodeCommand, help: Help): string {
  const options = help.visibleOptions(command);
  const others = options.filter(({ long = '' }) => flagNamed(name, long)?.is_basic !== true);
  const basic = Object.assign(new Help(), help, {
    visibleOptions: () => options.filter((option) => !others.includes(option)),
  });
  const groups = groupItems(others, others, ({ helpGroupHeading = '' }) => helpGroupHeading);
  const width = Math.max(...[...groups.keys()].map(({ length }) => length));
  const lines = [...groups].map(([heading, flags]) =>
    help.formatItem(heading, width, flags.map(({ long }) => long).join(' '), help),
  );
  const described = Help.prototype.formatHelp.call(basic, command, basic);
  return `${described}\nFurther options, which "paxosd help ${command.name()}" describes:\n${lines.join('\n')}\n`;
}

/** Commander orders the groups by the definition of their items. This uses the order of the visible items. */
const groupItems: Help['groupItems'] = (_defined, visible, groupOf) =>
  new Help().groupItems(visible, visible, groupOf);

/**
 * Assigns each item its group, and sorts the items. Those that `groups` does not list are last, under `rest`.
 */
function arrange(items: readonly Command[], groups: Groups, rest: string): Command[] {
  const listed = Object.entries(groups).flatMap(([heading, names]) =>
    names
      .split(' ')
      .flatMap((name) => items.filter((item) => item.name() === name).map((item) => ({ item, heading }))),
  );
  const others = items.filter((item) => !listed.some((one) => one.item === item));
  return [...listed, ...others.map((item) => ({ item, heading: rest }))].map(({ item, heading }) => {
    item.helpGroup(`${heading}:`);
    return item;
  });
}
