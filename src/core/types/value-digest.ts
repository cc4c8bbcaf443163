import { textOf, type Value } from './value.js';

/** Replaces each digest in a redacted recording, whose values are replaced too. No value has this digest. */
export const REDACTED_DIGEST = 0;

/**
 * A 52-bit digest of a value's text (spec.md, "Keyed requests"). Snapshots store it, so it must never change.
 * It detects a client that reuses its own key by mistake, and need not resist forgery.
 */
export function valueDigest(value: Value): number {
  const text = textOf(value);
  let high = 0x6a09e667;
  let low = 0x3c6ef372;
  for (let i = 0; i < text.length; i++) {
    const unit = text.charCodeAt(i);
    high = mix(high ^ unit, 0x2c1b3c6d);
    low = mix(low ^ unit, 0x297a2d39);
  }
  return (high >>> 12) * 2 ** 32 + (low >>> 0) + 1;
}

export function hasDigest(value: Value, digest: number): boolean {
  return digest === REDACTED_DIGEST || digest === valueDigest(value);
}

function mix(state: number, multiplier: number): number {
  const product = Math.imul(state, multiplier);
  return product ^ (product >>> 15);
}
