import { Help, type Command, type Option } from 'commander';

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
  'Operate an application (--app)': 'rehearse rewrite skip post',
  'Diagnose and test': 'journal record replay bench conform lab',
};

/** The flags of `start` and `cluster`. */
export const FLAG_GROUPS: Groups = {
  'Common options': 'nodes base-port data-dir config join auto-init listen http http-base-port key restart',
  'Unmodified program': 'run keep front keep-ignore keep-adopt keep-renamed',
  'Deterministic application': 'app app-on app-version call call-once http-requests',
  'Continuous backup':
    'backup-to backup-key backup-every backup-retain backup-ping backup-sync restore-if-empty',
  'Program supervision':
    'run-environment pre-start health-url health-host health-command health-interval-ms health-timeout-ms health-failures ' +
    'start-timeout-ms stop-timeout-ms',
  Proxy:
    'front-mode front-retry front-trust front-accept-proxy front-drain-ms front-wait-ms ' +
    'front-max-connections public-url',
  'Membership and failover':
    'address learner witness last-resort tiebreaker readmit-ms failover-grace-ms heartbeat-ms leader-timeout-ms',
  Security:
    'tls-cert tls-key tls-name http-name plain anonymous app-user insecure allow-remote-members allow-remote-done',
  'Limits and storage':
    'request-timeout-ms idle-ms http-idle-ms max-connections max-line-bytes max-buffered-bytes max-pending-bytes ' +
    'segment-bytes snapshot-log-bytes record-bytes',
};

/**
 * `--help` describes the flags that a first cluster needs, and only names the others. `paxosd help` describes
 * all.
 */
const BASIC_FLAGS = new Set(
  'nodes base-port data-dir config join http key run keep front keep-ignore front-mode front-retry app backup-to'.split(
    ' ',
  ),
);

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
  for (const command of program.commands.filter((one) => ['start', 'cluster'].includes(one.name()))) {
    command.configureHelp({
      groupItems,
      visibleOptions: () => arrange(standard.visibleOptions(command), FLAG_GROUPS, 'Other options'),
      formatHelp: (_command, help) =>
        command.args.some((word) => word === '--help' || word === '-h')
          ? briefHelp(command, help)
          : standard.formatHelp.call(help, command, help),
    });
  }
}

function briefHelp(command: Command, help: Help): string {
  const options = help.visibleOptions(command);
  const others = options.filter((option) => !BASIC_FLAGS.has(option.name()));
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
function arrange<Item extends Command | Option>(
  items: readonly Item[],
  groups: Groups,
  rest: string,
): Item[] {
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
