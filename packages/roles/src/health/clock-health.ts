import type { CheckResult } from '@robustmq/node-runtime';

/** Clock skew leaves the node ready, because the node cannot tell which clock is wrong. */
export function checkClocks(skewed: readonly { readonly node: number; readonly aheadMs: number }[]): CheckResult {
  if (skewed.length === 0) return { ok: true };
  const clocks = skewed.map(({ node, aheadMs }) => {
    const seconds = Math.round(Math.abs(aheadMs) / 1000);
    return `the clock of node ${node} is ${seconds} s ${aheadMs > 0 ? 'ahead of' : 'behind'} this one`;
  });
  return {
    ok: true,
    detail: `${clocks.join(', ')}, so messages and sessions may expire late. Synchronize all clocks with NTP`,
  };
}
