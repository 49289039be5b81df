// Names the settings that keep an unsafe default of 0.14.0. Pure.

import { type Config, enabledListeners } from '@robustmq/node-runtime';

const PRIVATE_ROUTES: readonly string[] = ['status', 'clients', 'brokers'];
/** The rule that the upgrade advises, before it has a user. */
const OPEN_BRIDGE_STATE = /^\s*allow\s+publish\s+\$SYS\/broker\/connection\/\$\{clientid\}\/state\s*$/;

export function unsafeDefaults({ mqtt, http, grpc, storage }: Config): string[] {
  const policies = [
    { table: 'mqtt.auth', auth: mqtt.auth },
    ...enabledListeners(mqtt.listeners).map(({ name, auth }) => ({ table: `mqtt.listeners.${name}.auth`, auth })),
  ];
  const openRoutes = http.bind === 'off' ? [] : http.open.filter((route) => PRIVATE_ROUTES.includes(route));
  return [
    ...policies.map(
      ({ table, auth }) =>
        auth.anonymous === 'loopback' &&
        `${table}.anonymous = "loopback" admits local clients without a password, and so everyone behind a local proxy. Give those clients a user, and remove the line`,
    ),
    mqtt.auth.session_takeover === 'any' &&
      'mqtt.auth.session_takeover = "any" lets any user delete the queue of a device. Give each device a user that it keeps, and remove the line',
    mqtt.acl.rules.some((rule) => OPEN_BRIDGE_STATE.test(rule)) &&
      'mqtt.acl.rules lets every client publish the state of a bridge below $SYS/broker/connection. Add user=NAME to that rule',
    openRoutes.length > 0 &&
      `http.open shows client ids, users or addresses without a login, through ${openRoutes.join(', ')}. Give scripts an API token, and remove the line`,
    grpc.tls.from_secret === false &&
      grpc.tls.ca === undefined &&
      'grpc.tls.from_secret = false sends the secret and the messages between nodes unencrypted. Enable TLS (docs/reference/rotate-credentials.md)',
    storage.redis.settings_check === 'skipped' &&
      'storage.redis.settings_check = "skipped" accepts a Redis that can lose messages. Correct its settings (docs/backends.md), and remove the line',
  ].filter((warning) => warning !== false);
}
