import { actions } from './actions.js';
import { commands } from './commands.js';
import { clients, sdks } from './libraries.js';
import { http, tcp } from './protocols.js';
import type { Group } from './stage.js';

/** The groups of `--only interfaces`, by the names that `--interface` accepts. */
export const GROUPS = { http, tcp, clients, sdks, actions, commands } satisfies Readonly<
  Record<string, Group>
>;

export type GroupName = keyof typeof GROUPS;

export const GROUP_NAMES = Object.keys(GROUPS) as GroupName[];
