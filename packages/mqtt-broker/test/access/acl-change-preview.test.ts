import { afterEach, expect, it, jest } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { Access } from '../../src/access/access.js';
import type { AclRule } from '../../src/access/acl-rule.js';
import { AccessStore } from '../../src/index.js';
import { TestBroker } from '../../src/testing/index.js';

afterEach(() => void jest.restoreAllMocks());

it('lists the clients that new rules would deny or allow', async () => {
  const meta = createMemoryMeta();
  await using at = await TestBroker.start({ meta });
  const rules = ['deny publish client=sensor secret/#', 'deny subscribe client=guest #', 'allow all #'];
  await new AccessStore(meta).setRules('10', rules);
  await at.idle();
  const logger = await at.connect({ clientId: 'logger' });
  await logger.subscribe('#');
  const hub = await at.connect({ clientId: 'hub', cleanStart: false, properties: { sessionExpiryInterval: 60 } });
  await hub.subscribe(['$share/crew/garden/+', 'secret/door'], { qos: 1 });
  hub.disconnect();
  const sensor = await at.connect({ clientId: 'sensor' });
  for (const topicName of ['garden/valve', 'secret/door']) sensor.publish({ topicName });
  const guest = await at.connect({ clientId: 'guest' });
  await guest.subscribe('garden/valve');
  await at.idle();

  const compare = async (given: readonly string[], name = '10', limit = 10) => {
    const { lost, gained, more } = await at.running.access.compareRules({ name, rules: given }, limit);
    const said = (changes: typeof lost) =>
      changes.map(({ clientId, action, topic, becomes }) => `${clientId} ${action} ${topic}: ${becomes}`).sort();
    return [...said(lost), ...said(gained), ...(more > 0 ? [`${more} more`] : [])];
  };
  expect(await compare(rules)).toEqual([]);
  expect(await compare(['deny all secret/#'], '05')).toEqual([
    'hub subscribe secret/door: deny',
    'logger subscribe secret/#: deny',
  ]);
  expect(await compare(['deny all garden/valve'], '05')).toEqual([
    'hub subscribe garden/+: deny',
    'logger subscribe garden/valve: deny',
    'sensor publish garden/valve: deny',
  ]);
  expect(await compare(['allow subscribe garden/#'])).toEqual([
    'hub subscribe secret/door: deny',
    'logger subscribe #: part',
    'sensor publish garden/valve: deny',
    'guest subscribe garden/valve: allow',
  ]);
  const { lost } = await at.running.access.compareRules({ name: '10', rules: ['allow publish #'] }, 1);
  expect(lost).toMatchObject([{ clientId: 'logger', topic: '#', why: 'no access rule allows it' }]);
  expect(await compare([], '10')).toEqual(await compare(['deny all #']));
  expect(await compare(['deny all #'], '05', 1)).toEqual([expect.stringMatching(/: deny$/), '3 more']);
  await expect(compare(['forbid everything'])).rejects.toMatchObject({ code: 'INVALID_OPTION' });

  // The preview has changed nothing.
  sensor.publish({ topicName: 'garden/valve', payload: 'open' });
  expect(await logger.receive('publish')).toMatchObject({ topicName: 'garden/valve' });
});

it.each(['previewPermissions', 'previewRules'] as const)('%s reads few changed rules for each client', async (kind) => {
  await using at = await TestBroker.start({ auth: { acl: { rules: ['allow all plant/shared/#'] } } });
  const rules = Array.from({ length: 1000 }, (_, i) => `allow subscribe client=pump${i} firmware/${i}/#`);
  let reads = 0;
  const counting: ProxyHandler<AclRule> = {
    get: (rule, field) => {
      reads++;
      return Reflect.get(rule, field);
    },
  };
  const { rulesWith } = Access.prototype;
  jest.spyOn(Access.prototype, 'rulesWith').mockImplementation(function (this: Access, ...args) {
    const { acl, changed } = rulesWith.apply(this, args);
    return { acl, changed: changed.map((rule) => new Proxy(rule, counting)) };
  });
  const readsWith = async (clientId: string): Promise<number> => {
    await (await at.connect({ clientId })).subscribe('plant/#'); // partly readable
    reads = 0;
    const { access } = at.running;
    await (kind === 'previewRules'
      ? access.previewRules('fleet', rules)
      : access.previewPermissions({ name: 'fleet', rules }, 10));
    return reads;
  };
  const withOne = await readsWith('pump1');
  expect((await readsWith('pump2')) - withOne).toBeLessThan(rules.length / 2);
});

it('names a denied part of a subscription, also behind many rules for other clients', async () => {
  const meta = createMemoryMeta();
  await using at = await TestBroker.start({ meta });
  const { access } = at.running;
  const allowed = ['allow subscribe client=logger plant/a/#', 'allow subscribe client=logger plant/b/#'];
  await new AccessStore(meta).setRules('fleet', allowed);
  await at.idle();
  await (await at.connect({ clientId: 'logger' })).subscribe('plant/#');
  const others = Array.from({ length: 1000 }, (_, i) => `allow subscribe client=pump${i} plant/${i}/#`);
  const rules = [...others, 'deny subscribe client=logger plant/a/secret', ...allowed];
  const { lost } = await access.previewPermissions({ name: 'fleet', rules }, 10);
  expect(lost).toMatchObject([{ clientId: 'logger', topic: 'plant/a/secret', was: 'allow', becomes: 'deny' }]);
});
