// The statistics of the result tables.

/** The two-sided 95% quantiles of Student's t distribution for 1 to 10 degrees of freedom. The last bounds the rest. */
const T_95 = [12.71, 4.3, 3.18, 2.78, 2.57, 2.45, 2.36, 2.31, 2.26, 2.23];

export const sum = (values: readonly number[]): number => values.reduce((total, value) => total + value, 0);

export function median(values: readonly number[]): number {
  const sorted = [...values].sort((a, b) => a - b);
  const half = sorted.length / 2;
  return ((sorted[Math.ceil(half) - 1] ?? Number.NaN) + (sorted[Math.floor(half)] ?? Number.NaN)) / 2;
}

export const geometricMean = (values: readonly number[]): number => Math.exp(sum(values.map(Math.log)) / values.length);

/** Returns the 95% confidence interval of the geometric mean of at least two independent ratios. */
export function confidenceInterval(ratios: readonly number[]): [least: number, most: number] {
  const mean = geometricMean(ratios);
  const freedom = ratios.length - 1;
  const variance = sum(ratios.map((ratio) => Math.log(ratio / mean) ** 2)) / freedom;
  const t = T_95[Math.min(freedom, T_95.length) - 1] ?? Number.NaN;
  const factor = Math.exp(t * Math.sqrt(variance / ratios.length));
  return [mean / factor, mean * factor];
}
