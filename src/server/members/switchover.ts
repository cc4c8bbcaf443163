import { formatAddress } from '../../core/types/address.js';
import type { Member } from '../../core/types/membership.js';
import type { ReplicationMember } from './replication-peers.js';
import { primaryAmong } from './program-status.js';

/** A member that is to go on with the program, by the session in which it would log what the program changes. */
export interface SwitchoverTarget {
  readonly node: number;
  readonly session: number;
}

/** What has come of a wish to move the program: where it runs now, or why it wasn't moved. */
export type SwitchoverOutcome =
  | { readonly ok: true; readonly member: number }
  | { readonly ok: false; readonly text: string };

/** Chooses who goes on with the program: the member that is meant, or the one that lacks least of the log. */
export function chooseSwitchoverTarget(
  members: readonly Member[],
  keeping: readonly ReplicationMember[],
  holder: number,
  wanted: number | undefined,
): (SwitchoverTarget & { readonly ok: true }) | { readonly ok: false; readonly text: string } {
  const others = members.filter(({ id, role }) => id !== holder && role !== 'gone');
  const asked = others.filter(({ id }) => wanted === undefined || id === wanted);
  const reasons = asked.flatMap((member) => whyNoTarget(member, keeping) ?? []);
  const able = keeping
    .filter(({ node }) =>
      asked.some((member) => member.id === node && whyNoTarget(member, keeping) === undefined),
    )
    .toSorted((a, b) => a.behind - b.behind || a.node - b.node);
  const [best] = able;
  if (best !== undefined) return { ok: true, node: best.node, session: best.session };
  return { ok: false, text: reasons.length === 0 ? 'there is no other member' : reasons.join('; ') };
}

/** The other member has so much time to start the program. */
const START_MS = 10_000;

/** A program that can't run there ends at once, is started twice more, and goes back. That is over by then. */
const STEADY_MS = 3_000;

/** Tells whether a program that was moved has come to where it was to go, and stays there. */
export class SwitchoverMonitor {
  readonly #self: number;
  readonly #wanted: number;
  readonly #start_ms: number;
  /** Since when it runs elsewhere; undefined: it doesn't. */
  #since_ms: number | undefined;

  constructor({
    self,
    wanted,
    now_ms,
  }: {
    readonly self: number;
    readonly wanted: number;
    readonly now_ms: number;
  }) {
    this.#self = self;
    this.#wanted = wanted;
    this.#start_ms = now_ms;
  }

  /** Undefined: that isn't known yet. */
  look(members: readonly ReplicationMember[], now_ms: number): SwitchoverOutcome | undefined {
    const wanted = `member ${this.#wanted}`;
    if (members.some(({ node, is_failing }) => node === this.#wanted && is_failing))
      return {
        ok: false,
        text: `the program can't run at ${wanted}, and another one goes on: the log there says why`,
      };
    const holder = primaryAmong(members)?.node;
    if (holder !== undefined && holder !== this.#self) {
      this.#since_ms ??= now_ms;
      return now_ms - this.#since_ms < STEADY_MS ? undefined : { ok: true, member: holder };
    }
    this.#since_ms = undefined;
    if (now_ms - this.#start_ms <= START_MS) return undefined;
    const text =
      holder === this.#self
        ? `the program didn't end in time, and runs on at member ${this.#self}`
        : `the program has ended here, and ${wanted} hasn't started it within ${START_MS / 1_000} s: the log there says why`;
    return { ok: false, text };
  }
}

function whyNoTarget(
  { id, role, address }: Member,
  keeping: readonly ReplicationMember[],
): string | undefined {
  const name = `member ${id}`;
  if (role !== 'voter') return `${name} doesn't vote, and only has a copy`;
  const there = keeping.find(({ node }) => node === id);
  if (there === undefined)
    return `${name} keeps no program: start it at ${formatAddress(address)} with the same --run, --keep and --front`;
  if (!there.is_present) return `${name} doesn't answer: start it again at ${formatAddress(address)}`;
  if (there.is_failing)
    return `the program can't run at ${name} now, which has no room for it, is about to stop, or has seen it fail: the log there says why`;
  return there.session === 0 ? `${name} is still starting: try again in a moment` : undefined;
}
