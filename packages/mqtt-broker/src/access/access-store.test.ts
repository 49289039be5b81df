import { expect, it, jest } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { ManualClock } from '@robustmq/stdx/clock';
import { nullLogger } from '@robustmq/stdx/logger';
import { AccessStore, type WatchDeps, watchRules } from './access-store.js';
import type { AclRule } from './acl-rule.js';

/** A clock that advances 0.1 ms per read. */
class SlowClock extends ManualClock {
  turns = 0;
  #looks = 0;

  override now(): number {
    return super.now() + 0.1 * this.#looks++;
  }

  override setImmediate(fire: () => void): void {
    this.turns++;
    setImmediate(fire);
  }
}

function watchOneSet(deps: WatchDeps, onRules: (rules: readonly AclRule[]) => void) {
  let rules: readonly AclRule[] = [];
  return watchRules(
    deps,
    () => rules,
    (changes) => {
      rules = [...changes.values()].flat();
      onRules(rules);
    },
  );
}

it('A large set of access rules is parsed in time slices, and a change parses only the new rules', async () => {
  const meta = createMemoryMeta();
  const store = new AccessStore(meta);
  const lines = Array.from({ length: 1000 }, (_, i) => `allow all site/${i}/#`);
  await store.setRules('sites', lines);
  const clock = new SlowClock();
  const told: (readonly AclRule[])[] = [];
  let onTold = () => {};
  const watched = await watchOneSet({ meta, tenant: 'default', clock, logger: nullLogger }, (rules) => {
    told.push(rules);
    onTold();
  });
  expect(told.at(-1)?.map(({ line }) => line)).toEqual(lines);
  expect(clock.turns).toBeGreaterThan(10); // other tasks ran in between

  const isTold = new Promise<void>((resolve) => {
    onTold = resolve;
  });
  await store.setRules('sites', ['deny all site/7/secret', ...lines]);
  await isTold;
  watched.close();
  const [before = [], after = []] = told.slice(-2);
  expect(after).toHaveLength(1001);
  expect(after.slice(1).every((rule, i) => rule === before[i])).toBe(true);
});

it('An ambiguous rule that is already stored stays in force, and does not block changes to its set', async () => {
  const meta = createMemoryMeta();
  const rule = 'allow all user=ann living room/#';
  const store = new AccessStore(meta);
  await expect(store.setRules('10', [rule])).rejects.toThrow(/living room/);
  await meta.put('mqtt/default/acl/10', Buffer.from(JSON.stringify({ rules: [rule] })));
  await store.setRules('10', [rule, 'deny all a']);
  await expect(store.setRules('10', [rule, 'deny all a user=bob'])).rejects.toThrow(/"a user=bob" contains " "/);
  const told: string[] = [];
  const deps = { meta, tenant: 'default', clock: new ManualClock(), logger: nullLogger };
  const watched = await watchOneSet(deps, (rules) => {
    for (const { username, topicFilter } of rules) told.push(`${username}: ${topicFilter}`);
  });
  watched.close();
  expect(told).toEqual(['ann: living room/#', 'undefined: a']);
  expect(await store.ruleWarnings([])).toEqual([expect.stringContaining(`"${rule}" is ambiguous`)]);
});

it('A rule change warns about rules that it shadows and rules that shadow it', async () => {
  const store = new AccessStore(createMemoryMeta());
  await store.setRules('20', ['deny all door/#', 'allow all x', 'allow all x']);
  const warnings = await store.ruleWarnings(['allow all a/#'], {
    name: '10',
    rules: ['deny all a/b', 'allow all door/#'],
  });
  expect(warnings).toEqual([
    expect.stringContaining('"deny all a/b" never applies, because "allow all a/#"'),
    expect.stringContaining('"deny all door/#" never applies, because "allow all door/#"'),
  ]);
});

it('A user keeps the role when the password changes, until another role is given', async () => {
  const store = new AccessStore(createMemoryMeta());
  await store.setUser('ann', 'one', { role: 'operate' });
  await store.setUser('ann', 'two');
  expect(await store.roleOf('ann')).toBe('operate');
  expect(await store.users()).toEqual([{ name: 'ann', scram: 'kept', role: 'operate' }]);
  await store.setUser('ann', 'two', { role: 'none' });
  expect([await store.roleOf('ann'), await store.roleOf('eve')]).toEqual([undefined, undefined]);
});

it("Only the user's own password is accepted", async () => {
  const store = new AccessStore(createMemoryMeta());
  await store.setUser('ann', 'right');
  expect(await Promise.all([store.verifyPassword('ann', 'right'), store.verifyPassword('ann', 'wrong')])).toEqual([
    true,
    false,
  ]);
  expect(await store.verifyPassword('ann', 'wrong')).toBe(false); // a failed attempt is not cached
  expect(await store.verifyPassword('eve', '')).toBe(false);
});

it('A role change does not recreate a user who is removed concurrently', async () => {
  const meta = createMemoryMeta();
  await meta.put('mqtt/default/users/ann', Buffer.from('{"scram":"none"}'));
  const store = new AccessStore(meta);
  const transact = meta.transact.bind(meta);
  jest.spyOn(meta, 'transact').mockImplementationOnce(async (request) => {
    await store.removeUser('ann');
    return await transact(request);
  });
  expect(await store.setRole('ann', 'operate')).toBe(false);
  expect(await store.users()).toEqual([]);
});

it('A large set of rules that takes long to parse does not overwrite a later change', async () => {
  const meta = createMemoryMeta();
  const store = new AccessStore(meta);
  const sizes: number[] = [];
  let onBoth = () => {};
  const watched = await watchOneSet(
    { meta, tenant: 'default', clock: new SlowClock(), logger: nullLogger },
    (rules) => {
      if (rules.length > 0 && sizes.push(rules.length) === 2) onBoth();
    },
  );
  const both = new Promise<void>((resolve) => {
    onBoth = resolve;
  });
  await store.setRules(
    'sites',
    Array.from({ length: 1000 }, (_, i) => `allow all site/${i}/#`),
  );
  await store.setRules('sites', ['deny all #']);
  await both;
  watched.close();
  expect(sizes).toEqual([1000, 1]);
});
