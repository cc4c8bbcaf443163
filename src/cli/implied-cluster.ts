/** Returns the arguments of `paxosd`, with `cluster` inserted if they are only flags and include `--app`. */
export function withImpliedCluster(args: readonly string[]): readonly string[] {
  const has_command = args[0]?.startsWith('--') !== true || ['--help', '--version'].includes(args[0]);
  const has_app = args.some((word) => word === '--app' || word.startsWith('--app='));
  return has_app && !has_command ? ['cluster', ...args] : args;
}
