import type { Command } from 'commander';

/**
 * Looks for required options that are missing after all others were looked at. By itself the parser does it first, and
 * never comes to name the flag that was misspelt.
 */
export function deferRequiredOptions(command: Command): void {
  const required = command.options.filter(({ mandatory }) => mandatory);
  for (const option of required) option.makeOptionMandatory(false);
  command.hook('preAction', () => {
    const missing = required.find((option) => command.getOptionValue(option.attributeName()) === undefined);
    if (missing === undefined) return;
    command.error(`error: required option '${missing.flags}' not specified`, {
      code: 'commander.missingMandatoryOptionValue',
    });
  });
}
