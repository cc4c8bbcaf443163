import { expect } from 'chai';
import { estimate, estimateText, mean } from '../../../bench/stats.js';

const meanOf = (values: readonly number[]): number => mean(values, (value) => value);

describe('the confidence interval of a benchmark', () => {
  it("equals Student's interval for a mean", () => {
    // The standard errors are √(2.5 / 5) and √(1 / 39), and the quantiles 2.776 and 2.023.
    expect(estimateText(estimate([1, 2, 3, 4, 5], meanOf))).to.equal('3.00 ± 1.97');
    const alternating = Array.from({ length: 40 }, (_, i) => 2 * (i % 2));
    expect(estimate(alternating, meanOf).margin).to.be.closeTo(2.023 / Math.sqrt(39), 0.001);
  });

  it('is not widened by a variation that both systems of a round share', () => {
    const rounds = [100, 400, 250, 30].map((speed) => ({ reference: speed, subject: 0.9 * speed }));
    const ratio = estimate(
      rounds,
      (some) => mean(some, (one) => one.subject) / mean(some, (one) => one.reference),
    );
    expect(estimateText(ratio)).to.equal('0.90 ± 0.00');
  });

  it('is omitted for a single round', () => {
    expect(estimateText(estimate([2], meanOf))).to.equal('2.00');
  });
});
