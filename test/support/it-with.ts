import { itUnless, lacksPrograms, type DeclareTest } from './skipping.js';

/** `it`, skipped unless all of the programs are installed. */
export function itWith(...programs: readonly string[]): DeclareTest {
  return itUnless(lacksPrograms(...programs));
}
