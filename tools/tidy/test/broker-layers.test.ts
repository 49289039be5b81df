import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { expect, it } from '@jest/globals';

const RULE_PREFIX = 'mqtt-broker-order-';

it("the broker's DESIGN.md lists its directories in the order that the linter enforces", () => {
  const rules: { name: string }[] = createRequire(import.meta.url)('../../../.dependency-cruiser.cjs').forbidden;
  const enforced = rules.flatMap(({ name }) => (name.startsWith(RULE_PREFIX) ? name.slice(RULE_PREFIX.length) : []));
  const design = readFileSync(new URL('../../../packages/mqtt-broker/DESIGN.md', import.meta.url), 'utf8');
  const section = design.split(/^## /m).find((text) => text.startsWith('Directories')) ?? '';
  const listed = Array.from(section.matchAll(/^\| \[?`([\w/-]+)`/gm), ([, name]) => name);
  expect(enforced).toContain('protocol');
  expect(listed).toEqual(enforced);
});
