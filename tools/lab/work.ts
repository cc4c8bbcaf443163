/**
 * What a reader has added to an opened script. It holds only commands and choices, so a link that contains it
 * stays short, and shows the current text of its lesson.
 */
import { settings, tokenize } from './command.js';
import type { ScenarioFile } from './scenario-file.js';

export interface Work {
  /** The script's commands, if the reader has changed them. */
  readonly commands?: readonly string[];
  /** The position at which the reader left the script, and all commands of that run. */
  readonly branch?: { readonly at: number; readonly commands: readonly string[] };
  /** The position of each answered prediction, and the index of the reader's choice. */
  readonly answers?: readonly (readonly [number, number])[];
}

export function commandsOf({ steps }: ScenarioFile): string[] {
  return steps.map(({ command }) => command);
}

/** Removes the value of a client's request, which the reader may choose. */
export function withoutValue(command: string): string {
  return tokenize(command)
    .filter((word) => !word.startsWith('value='))
    .join(' ');
}

/** Replaces the commands of a script. Its prose remains up to the first step that differs in more than a value. */
export function withCommands({ steps, end }: ScenarioFile, commands: readonly string[]): ScenarioFile {
  const differing = commands.findIndex(
    (one, i) => withoutValue(one) !== withoutValue(steps[i]?.command ?? ''),
  );
  const shared = differing < 0 ? commands.length : differing;
  return {
    steps: commands.map((command, i) => ({ prose: '', yours: false, ...(i < shared && steps[i]), command })),
    end: differing < 0 && commands.length === steps.length ? end : '',
  };
}

/** Gives the value of a client's command to the later transmissions of the same request. */
export function withValueOf(command: string, later: string): string {
  const request = requestOf(command);
  const value = tokenize(command).find((word) => word.startsWith('value='));
  if (request === undefined || value === undefined || request !== requestOf(later)) return later;
  return tokenize(later)
    .map((word) => (word.startsWith('value=') ? value : word))
    .join(' ');
}

function requestOf(command: string): string | undefined {
  const words = tokenize(command);
  const { no } = settings(words);
  return words[0] === 'client' && no !== undefined ? `${words[1]} ${no}` : undefined;
}

/** Parses the JSON of a link. Throws if it has another form. */
export function parseWork(text: string): Work {
  const { commands, branch, answers } = JSON.parse(text) as Work;
  const isTexts = (list: unknown): boolean =>
    Array.isArray(list) && list.every((one) => typeof one === 'string');
  const isPair = (pair: unknown): boolean =>
    Array.isArray(pair) && pair.length === 2 && pair.every(Number.isInteger);
  const is_valid =
    isTexts(commands ?? []) &&
    (branch === undefined || (Number.isInteger(branch.at) && isTexts(branch.commands))) &&
    (answers ?? []).every(isPair);
  if (!is_valid) throw new Error('its run is malformed');
  return { ...(commands && { commands }), ...(branch && { branch }), ...(answers && { answers }) };
}
