/**
 * Inserts code around the only occurrence of `match` in `src/FILE.ts`, or at the start of the file if `match`
 * is empty. In `replacement`, `$&` is the matched text and `$on` is true while the mutant is enabled.
 */
export type Patch = readonly [file: string, match: string, replacement: string];

export type Row = readonly [description: string, ...patches: Patch[]];
