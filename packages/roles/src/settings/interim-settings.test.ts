import { expect, it } from '@jest/globals';
import { loadConfig } from '@robustmq/node-runtime';
import { interimSettings } from './interim-settings.js';
import { RULE_KEYS } from './node-settings.js';

const settings = (key: string, topic: string) =>
  loadConfig({ set: [`mqtt.auth.users.ann=scrypt$16384$8$1$c2FsdA$${key}`, `mqtt.acl.rules=["allow all ${topic}"]`] });

it('withholds new grants from a user whose new password awaits a restart', () => {
  const { config } = interimSettings(settings('a2V5', 'a'), { loaded: settings('bmV3', '#'), keys: RULE_KEYS });
  expect(config.interimRules?.previous).toMatchObject({ rules: ['allow all a'], users: ['ann'] });
});
