// The commands of stock clients that a person can try once the broker listens.

import type { MetaClient } from '@robustmq/meta-raft/client';
import { AccessStore } from '@robustmq/mqtt-broker/access';
import { type Address, isLoopback, isWildcard, parseAddress } from '@robustmq/node-runtime';
import { programOnPath } from '../cli-parser/typed-command.js';
import type { Node } from '../node/node.js';

/**
 * A subscription and a message, as two commands. None where access rules decide: who wrote them knows what they allow,
 * and a first try that is refused helps nobody.
 */
export async function firstSteps(
  node: Pick<Node, 'app' | 'loaded' | 'config' | 'addresses'>,
  meta: MetaClient,
  hasMosquitto = programOnPath('mosquitto_sub') !== undefined,
): Promise<string[]> {
  const { auth, acl } = node.config.mqtt;
  const address = parseAddress(node.addresses.get('mqtt') ?? '');
  if (!address || acl.default === 'deny' || acl.rules.length > 0 || acl.http.url !== undefined) return [];
  if ((await new AccessStore(meta).rules()).length > 0) return [];
  const isHere = isWildcard(address.host) || isLoopback(address.host);
  const needsUser = auth.anonymous === 'nowhere' || (auth.anonymous === 'loopback' && !isHere);
  if (needsUser && !auth.order.includes('password')) return [];
  const flags = flagsOf(address, needsUser);
  const [subscribe, publish] = hasMosquitto ? ['mosquitto_sub', 'mosquitto_pub'] : ['npx mqtt sub', 'npx mqtt pub'];
  return [`${subscribe}${flags} -t 'hello/#' -v`, `${publish}${flags} -t hello/world -m 'it works'`];
}

/** Both clients have the same flags, and connect to port 1883 of this machine without any. */
function flagsOf({ host, port }: Address, needsUser: boolean): string {
  const isUsual = isWildcard(host) || host === '127.0.0.1' || host === 'localhost';
  return [
    isUsual ? '' : ` -h ${host}`,
    port === 1883 ? '' : ` -p ${port}`,
    needsUser ? ' -u NAME -P PASSWORD' : '',
  ].join('');
}
