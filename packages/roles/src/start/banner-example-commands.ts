// Example commands for standard MQTT clients, shown in the startup banner.

import type { MetaClient } from '@robustmq/meta-raft/client';
import { AccessStore } from '@robustmq/mqtt-broker/access';
import {
  type Address,
  type Config,
  enabledListeners,
  isLoopback,
  isWildcard,
  parseAddress,
} from '@robustmq/node-runtime';
import { shellQuoted } from '@robustmq/stdx/shell-quoting';
import { addressKeyOf } from '../node/describe-listeners.js';
import { programOnPath } from '../terminal/format-shell-command.js';

/**
 * Returns a subscribe and a publish command. Returns none if access rules exist, because the rules might deny the
 * examples.
 */
export async function exampleCommands(
  node: { readonly config: Config; readonly addresses: ReadonlyMap<string, string> },
  meta: MetaClient,
  hasMosquitto = programOnPath('mosquitto_sub') !== undefined,
): Promise<string[]> {
  const { auth, acl, listeners } = node.config.mqtt;
  const listener = enabledListeners(listeners).find(({ protocol }) => protocol === 'tcp');
  const { anonymous = auth.anonymous, order = auth.order } = listener?.auth ?? {};
  const address = listener && parseAddress(node.addresses.get(addressKeyOf(listener)) ?? '');
  if (!address || acl.default === 'deny' || acl.rules.length > 0 || acl.http.url !== undefined) return [];
  if (await new AccessStore(meta).hasRules()) return [];
  const acceptsLoopback = isWildcard(address.host) || isLoopback(address.host);
  const needsUser = anonymous === 'nowhere' || (anonymous === 'loopback' && !acceptsLoopback);
  if (needsUser && !order.includes('password')) return [];
  const flags = flagsOf(address, needsUser);
  const [subscribe, publish] = hasMosquitto ? ['mosquitto_sub', 'mosquitto_pub'] : ['npx mqtt sub', 'npx mqtt pub'];
  return [
    `${subscribe}${flags} -t ${shellQuoted('hello/#')} -v`,
    `${publish}${flags} -t hello/world -m ${shellQuoted('it works')}`,
  ];
}

/** Both clients accept the same flags, and default to localhost:1883. */
function flagsOf({ host, port }: Address, needsUser: boolean): string {
  const isDefaultHost = isWildcard(host) || host === '127.0.0.1' || host === 'localhost';
  return [
    isDefaultHost ? '' : ` -h ${host}`,
    port === 1883 ? '' : ` -p ${port}`,
    needsUser ? ' -u NAME -P PASSWORD' : '',
  ].join('');
}
