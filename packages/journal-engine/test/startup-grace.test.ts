import { expect, it } from '@jest/globals';
import { SimulatedJournal, texts } from './simulated-journal.js';

it('deletes for ten minutes after a long downtime only what was due before it', async () => {
  const simulated = new SimulatedJournal();
  const first = await simulated.start();
  await first.storage.createShard('s', { retentionMs: 86_400_000 });
  await first.storage.append('s', texts('due'));
  simulated.clock.suspend('2d');
  await first.storage.append('s', texts('recent'));
  await first.close();
  simulated.clock.suspend('21d');
  const journal = await simulated.start();
  await journal.storage.append('s', texts('new'));
  for (const logStart of [1, 2]) {
    simulated.clock.standStill('9m');
    await journal.runMaintenance();
    expect(await journal.storage.describeShard('s')).toMatchObject({ logStart });
  }
});
