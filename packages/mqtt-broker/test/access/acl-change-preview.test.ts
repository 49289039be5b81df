import { expect, it } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { AccessStore } from '../../src/index.js';
import { TestBroker } from '../../src/testing/index.js';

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
