/** Commits within this time share a sample. */
const SAMPLE_MS = 100;
const MAX_SAMPLES = 4096;

/** Measures the age of the oldest chosen entry that is not uploaded. It may overstate, never understate. */
export class UploadLag {
  /** Ascending. The entries below `end`, and not in an earlier sample, were chosen at `at_ms` or later. */
  #samples: { end: number; readonly at_ms: number }[] = [];
  #uploaded = 0;

  committed(end: number, now_ms: number): void {
    const last = this.#samples.at(-1);
    if (end <= (last?.end ?? this.#uploaded)) return;
    const is_merged =
      last !== undefined && (now_ms - last.at_ms < SAMPLE_MS || this.#samples.length >= MAX_SAMPLES);
    if (is_merged) last.end = end;
    else this.#samples.push({ end, at_ms: now_ms });
  }

  uploaded(end: number): void {
    this.#uploaded = end;
    this.#samples = this.#samples.filter((sample) => sample.end > end);
  }

  lag_ms(now_ms: number): number {
    const [oldest] = this.#samples;
    return oldest === undefined ? 0 : Math.max(1, Math.round(now_ms - oldest.at_ms));
  }
}
