import { expect, it } from '@jest/globals';
import { loadConfig } from './load-config.js';
import { allSettings, printConfig } from './print-config.js';

it('masks the path of a webhook', () => {
  const loaded = loadConfig({ set: ['bridges.chat.url=https://hooks.example/T0/hunter2', 'bridges.chat.out=a/#'] });
  for (const text of [printConfig(loaded), JSON.stringify(allSettings(loaded))]) {
    expect(text).toContain('https://hooks.example/********');
    expect(text).not.toContain('hunter2');
  }
});
