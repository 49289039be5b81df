import type { MetaClient } from '@robustmq/meta-raft/client';
import { type Ban, BanStore } from '@robustmq/mqtt-broker/access';
import type { Clock } from '@robustmq/stdx/clock';

/** The duration of a ban that disconnects a client but allows it to reconnect. */
export const KICK_MS = 3_000;

const kickBan = (client: string, clock: Clock): Ban => ({
  kind: 'client',
  value: client,
  reason: 'disconnected by an operator',
  isKick: true,
  untilMs: clock.wallTime() + KICK_MS,
});

/** Bans a client for KICK_MS, unless it is already banned. Errors: MetaError. */
export async function addKickBan(client: string, meta: MetaClient, clock: Clock): Promise<void> {
  const store = new BanStore(meta, clock);
  if ((await store.find({ kind: 'client', value: client })) === undefined) await store.add(kickBan(client, clock));
}
