import type { SeededRandom } from '../../support/random.js';

/** A parser of external input, with the invariants that it must keep for any input. */
export interface Target {
  readonly name: string;
  /** The target's relative share of the cases. */
  readonly weight: number;
  /** The initial inputs. */
  readonly seeds: readonly Buffer[];
  /** Creates an input from two pooled ones. */
  mutate(one: Buffer, other: Buffer, random: SeededRandom): Buffer;
  /** Runs an input and returns its outcome, whose signature groups similar inputs. Throws or rejects on a violation. */
  run(bytes: Buffer): Outcome | Promise<Outcome>;
  /** Yields candidates for shrinking, smallest first. */
  smaller(bytes: Buffer): Iterable<Buffer>;
}

/** The result of one input. */
export interface Outcome {
  /** Codes for the statistics: one per message, or one for the entire input. */
  readonly codes: readonly string[];
  readonly signature: string;
  /** Whether any part of the input was accepted. */
  readonly isAccepted: boolean;
}

/** A violation. `kind` identifies it while the input is shrunk. */
export class Finding extends Error {
  override readonly name = 'Finding';

  constructor(
    readonly kind: string,
    detail: string,
  ) {
    super(`${kind}: ${detail}`);
  }
}

/** Classifies a thrown value. */
export function kindOf(error: unknown): string {
  if (error instanceof Finding) return error.kind;
  return error instanceof Error ? `${error.name} ${error.message.replace(/\d+/g, 'N')}` : String(error);
}
