import { Command } from 'commander';
import { addNodeFlags } from '../../src/cli/arguments/node-flags.js';

/** Parses flags of `paxosd cluster`, without those that lay out its nodes. */
export function parseClusterFlags(args: readonly string[]): object {
  const command = new Command().exitOverride().configureOutput({ writeErr: () => undefined });
  addNodeFlags(command, 'cluster').parse(args, { from: 'user' });
  const given = Object.entries(command.opts());
  return Object.fromEntries(given.filter(([key]) => command.getOptionValueSource(key) === 'cli'));
}
