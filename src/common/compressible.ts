import { deflateRawSync } from 'node:zlib';

const SAMPLE_BYTES = 4_096;
const SAMPLES = 8;
/** Below this size, sampling would cost more than a quarter of the compression. */
const MIN_SAMPLED_BYTES = 4 * SAMPLES * SAMPLE_BYTES;
const MAX_SAMPLE_RATIO = 0.9;

/**
 * Whether evenly spaced samples of `bytes` shrink. Photos and archives do not, and deflate is slowest on
 * them.
 */
export function isCompressible(bytes: Buffer): boolean {
  if (bytes.length < MIN_SAMPLED_BYTES) return true;
  const step = Math.floor(bytes.length / SAMPLES);
  const sample = Buffer.concat(
    Array.from({ length: SAMPLES }, (_, i) => bytes.subarray(i * step, i * step + SAMPLE_BYTES)),
  );
  return deflateRawSync(sample, { level: 1 }).length < sample.length * MAX_SAMPLE_RATIO;
}
