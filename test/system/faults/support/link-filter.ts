/** Builds classic BPF programs for tc that drop packets by address and probability. They do not need netem. */

/** The tc actions. */
const PASS = 0xffff_ffff;
const DROP = 2;

/** Classic BPF opcodes. */
const LOAD_BYTE = 0x30;
const LOAD_HALF = 0x28;
const LOAD_WORD = 0x20;
const JUMP_IF_EQUAL = 0x15;
const JUMP_IF_NOT_BELOW = 0x35;
const JUMP_IF_ANY_BIT = 0x45;
const RETURN = 0x06;

/** Offsets in an Ethernet frame that carries IPv4. */
const ETHERTYPE_AT = 12;
const LENGTH_AT = 16;
const FRAGMENT_AT = 20;
const SOURCE_AT = 26;
const DESTINATION_AT = 30;
const PROTOCOL_AT = 23;
const TCP_FLAGS_AT = 47;

/** Values of these fields. */
const IPV4 = 0x0800;
const TCP = 6;
const UDP = 17;
const SYN = 0x02;

/** The mask of the More Fragments flag and the fragment offset. Both are zero in an unfragmented packet. */
const IS_FRAGMENT = 0x3fff;

/** A load from this offset returns 32 random bits. */
const RANDOM_AT = 0xffff_f038;

/** The threshold for a probability of 1. */
const ALWAYS = 2 ** 32;

/** The loss rate of packets to or from an address. */
export interface Loss {
  readonly address: string;
  /** From 0 to 1. */
  readonly chance: number;
}

type Instruction = readonly [code: number, if_true: number, if_false: number, operand: number];

/**
 * Returns the `bytecode` argument of tc for a program that drops packets whose source or destination (`match`) is a
 * listed address, with that address's probability. All other traffic passes, including ARP.
 */
export function lossProgram(match: 'source' | 'destination', losses: readonly Loss[]): string {
  const blocks = losses.flatMap(({ address, chance }): Instruction[] => {
    const drop: Instruction[] =
      chance >= 1
        ? [[RETURN, 0, 0, DROP]]
        : [
            [LOAD_WORD, 0, 0, RANDOM_AT],
            [JUMP_IF_NOT_BELOW, 1, 0, Math.round(chance * ALWAYS)],
            [RETURN, 0, 0, DROP],
            [RETURN, 0, 0, PASS],
          ];
    return [[JUMP_IF_EQUAL, 0, drop.length, addressNumber(address)], ...drop];
  });
  const program: Instruction[] = [
    [LOAD_HALF, 0, 0, ETHERTYPE_AT],
    [JUMP_IF_EQUAL, 1, 0, IPV4],
    [RETURN, 0, 0, PASS],
    [LOAD_WORD, 0, 0, match === 'source' ? SOURCE_AT : DESTINATION_AT],
    ...blocks,
    [RETURN, 0, 0, PASS],
  ];
  return bytecode(program);
}

/**
 * Traffic that a firewall drops. `syn` is only the first packet of a TCP connection, so established ones continue.
 * `large` is any packet that does not fit a path with a reduced MTU.
 */
export type Traffic = 'udp' | 'tcp' | 'syn' | 'large';

const REDUCED_MTU = 1_400;

/** Returns a program that drops one kind of traffic, unless its source or destination is the address `except`. */
export function firewallProgram(traffic: Traffic, except: string): string {
  const passUnless = (load: number, offset: number, value: number): Instruction[] => [
    [load, 0, 0, offset],
    [JUMP_IF_EQUAL, 1, 0, value],
    [RETURN, 0, 0, PASS],
  ];
  const passSmall: Instruction[] = [
    [LOAD_HALF, 0, 0, LENGTH_AT],
    [JUMP_IF_NOT_BELOW, 1, 0, REDUCED_MTU + 1],
    [RETURN, 0, 0, PASS],
  ];
  const passExcepted = (offset: number): Instruction[] => [
    [LOAD_WORD, 0, 0, offset],
    [JUMP_IF_EQUAL, 0, 1, addressNumber(except)],
    [RETURN, 0, 0, PASS],
  ];
  return bytecode([
    ...passUnless(LOAD_HALF, ETHERTYPE_AT, IPV4),
    ...[SOURCE_AT, DESTINATION_AT].flatMap(passExcepted),
    ...(traffic === 'large' ? passSmall : passUnless(LOAD_BYTE, PROTOCOL_AT, traffic === 'udp' ? UDP : TCP)),
    ...(traffic === 'syn' ? passUnless(LOAD_BYTE, TCP_FLAGS_AT, SYN) : []),
    [RETURN, 0, 0, DROP],
  ]);
}

/** Returns a program that drops only IP fragments. */
export function fragmentProgram(): string {
  return bytecode([
    [LOAD_HALF, 0, 0, ETHERTYPE_AT],
    [JUMP_IF_EQUAL, 0, 3, IPV4],
    [LOAD_HALF, 0, 0, FRAGMENT_AT],
    [JUMP_IF_ANY_BIT, 0, 1, IS_FRAGMENT],
    [RETURN, 0, 0, DROP],
    [RETURN, 0, 0, PASS],
  ]);
}

function bytecode(program: readonly Instruction[]): string {
  return `${program.length},${program.map((instruction) => instruction.join(' ')).join(',')}`;
}

function addressNumber(address: string): number {
  return address.split('.').reduce((sum, part) => sum * 256 + Number(part), 0);
}
