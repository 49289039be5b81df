import { checkedLabelOf } from '@robustmq/stdx/internal/payloads';

/** Checks a payload that an application was handed, and then overwrites it, as its owner may. */
export function takeLabel(payload: Buffer): string {
  const label = checkedLabelOf(payload);
  payload.fill(0);
  return label;
}
