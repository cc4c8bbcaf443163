/** A violated invariant of test/system/faults/README.md or of the core. It ends the run. */
export class SimulationFailure extends Error {
  constructor(
    /** A short name, by which the shrinker recognizes the same failure. */
    readonly kind: string,
    text: string,
  ) {
    super(`${kind}: ${text}`);
    this.name = 'SimulationFailure';
  }
}

export function mustHold(holds: boolean, kind: string, text: () => string): asserts holds {
  if (!holds) throw new SimulationFailure(kind, text());
}
