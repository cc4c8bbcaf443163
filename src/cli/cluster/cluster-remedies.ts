/** The output of `paxosd cluster` when an edited application cannot become the active version. */
import { crashProviso, describeRemedy, skipProviso, type Remedy } from '../../app/upgrade/remedies.js';
import { commandLine, ownCommand } from '../terminal/shell.js';
import type { Blockage } from './supervised.js';

/** `command` has the arguments with which the cluster was started. */
export function blockedLines({ cause, remedies }: Blockage, command: readonly string[]): string[] {
  const heading = `The cluster cannot serve requests: ${cause}.`;
  if (remedies.length === 0) return [heading];
  const steps = remedies.map((remedy) => stepOf(remedy, command));
  steps.push(['To delete all data and start again, press Ctrl-C and run:', `${startLine(command)} --reset`]);
  const lines = steps.flatMap(([text, line], i) => [
    `  ${i + 1}. ${text}`,
    ...(line === undefined ? [] : [`       ${line}`]),
  ]);
  return [heading, 'Choose one remedy. The safest comes first:', ...lines];
}

/** Returns an instruction and its command. */
function stepOf(remedy: Remedy, command: readonly string[]): readonly [text: string, line?: string] {
  switch (remedy.kind) {
    case 'start-members':
    case 'upgrade-members':
      return [`${describeRemedy(remedy)}.`];
    case 'start-old':
      return [
        `Press Ctrl-C, and restore the files of version ${remedy.version}${crashProviso(remedy)}. ` +
          `${remedy.may_stop_at === undefined ? 'Run' : 'Otherwise run'} this until it serves. ` +
          'If the application has save and load, you can then stop it and edit it again:',
        startLine(command, hasVersionFlag(command) ? remedy.version : undefined),
      ];
    case 'declare-equal':
      return [
        `If this version handles all earlier requests like that one, ${skipProviso(remedy.last_skip_at)}press Ctrl-C and run:`,
        startLine(command, remedy.version),
      ];
    case 'rewrite':
      return [
        `To let this version change the results from entry ${remedy.entry} on, without making the calls of those ` +
          'requests, run in another terminal:',
        remedy.command.replace(/^paxosd/, () => commandLine(ownCommand())),
      ];
  }
}

function hasVersionFlag(command: readonly string[]): boolean {
  return command.some((word) => /^--app-version(=|$)/.test(word));
}

/** Returns the command that starts the cluster with its data. A later `--app-version` overrides an earlier one. */
function startLine(command: readonly string[], version?: string): string {
  return commandLine([
    ...ownCommand(),
    ...command.filter((word) => word !== '--reset'),
    ...(version === undefined ? [] : ['--app-version', version]),
  ]);
}
