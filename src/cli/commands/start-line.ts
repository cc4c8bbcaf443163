import { dirname, join } from 'node:path';
import type { Command } from 'commander';
import { formatAddress, type Address } from '../../index.js';
import { readAddress } from '../../core/types/address.js';
import { isWildcard } from '../../net/common/hosts.js';
import { isOwnFlag } from '../arguments/node-flags.js';

/** The only hidden flag that a new member needs, if it joins `paxosd cluster` on the same machine. */
const KEEP_SHARED = '--keep-shared';

/** Keeps the response to `add` below the size that `requestMembers` reads. */
const MAX_FLAGS_LENGTH = 16 * 1024;

/**
 * Returns the flags of this `paxosd start` that a new member needs too, each as `--name` or `--name=value`.
 * `words` are the arguments after `start`. The leader includes them in its response to `add` and `replace`.
 */
export function sharedStartFlags(command: Command, words: readonly string[]): string[] | undefined {
  const flags: string[] = [];
  for (let i = 0; i < words.length; i++) {
    const word = words[i] ?? '';
    const option = command.options.find(({ long }) => long === word.split('=', 1)[0]);
    // As in commander, an optional argument is the next word unless that is a flag.
    const has_value =
      option?.required === true || (option?.optional === true && words[i + 1]?.startsWith('-') === false);
    const flag = has_value && !word.includes('=') ? `${word}=${words[++i]}` : word;
    const is_common = option?.hidden === false && !isOwnFlag(option.long ?? '');
    if (is_common || flag === KEEP_SHARED) flags.push(flag);
  }
  if (command.getOptionValueSource('key') === 'env') {
    flags.push(`--key=${String(command.getOptionValue('key'))}`);
  }
  return flags.join().length > MAX_FLAGS_LENGTH ? undefined : flags;
}

export interface NewMember {
  readonly id: number;
  readonly address: Address;
  /** The advertised address of the member whose flags are adapted. */
  readonly model: Address;
}

/**
 * Returns the arguments of `paxosd start` for a new member. Addresses of the model's machine become those of
 * the new one. On the same machine, the ports move by the distance between the two nodes, as in
 * `paxosd cluster`.
 */
export function startArguments(flags: readonly string[], { id, address, model }: NewMember): string[] {
  const is_same_machine = address.address === model.address;
  const adapt = (text: string): string => {
    const at = readAddress(/^\d+$/.test(text) ? `127.0.0.1:${text}` : text);
    if (at === undefined) return text;
    if (is_same_machine) {
      return formatAddress({
        ...at,
        port: String(Number(at.port) + Number(address.port) - Number(model.port)),
      });
    }
    return at.address === model.address && !isWildcard(at)
      ? formatAddress({ ...at, address: address.address })
      : text;
  };
  const words = flags.flatMap((flag) => {
    const [name = '', ...parts] = flag.split('=');
    if (name === '--data-dir' && is_same_machine) return [];
    if (name === KEEP_SHARED && !is_same_machine) return [];
    if (name === '--http' || name === '--front') parts[0] = adapt(parts[0] ?? '');
    return parts.length === 0 ? [name] : [name, parts.join('=')];
  });
  const has_directory = !is_same_machine && (words.includes('--data-dir') || words.includes('--config'));
  const directory = has_directory ? [] : ['--data-dir', join(dataParent(flags), `member-${id}`)];
  return ['--join', formatAddress(model), '--listen', formatAddress(address), ...directory, ...words];
}

/** Nodes can share the program's files only if their data directories have the same parent. */
function dataParent(flags: readonly string[]): string {
  const prefix = '--data-dir=';
  const data_dir = flags.findLast((flag) => flag.startsWith(prefix))?.slice(prefix.length);
  return data_dir !== undefined && flags.includes(KEEP_SHARED) ? dirname(data_dir) : 'data';
}
