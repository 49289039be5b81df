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

it.each([
  ['ca=/next.pem', 'tlsAnonymous'],
  ['client_certificate=required', 'tlsNames'],
  ['protocol=wss', 'names'],
])('a pending %s of a listener may change %s', (edit, input) => {
  const tls = [
    'protocol=tls',
    'bind=127.0.0.1:8883',
    'cert=["/own.pem"]',
    'key=["/own.key"]',
    'ca=/ca.pem',
    'client_certificate=optional',
  ];
  const load = (listener: string[]) =>
    loadConfig({
      set: ['mqtt.auth.certificate_username=common_name', ...listener.map((one) => `mqtt.listeners.site.${one}`)],
    });
  const { config } = interimSettings(load(tls), { loaded: load([...tls, edit]), keys: RULE_KEYS });
  expect(config.interimRules?.previous.pending).toEqual([input]);
});
