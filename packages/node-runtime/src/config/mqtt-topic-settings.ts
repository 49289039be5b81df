// The `mqtt.topics` settings: topic rewriting, automatic subscriptions and streams.

import * as z from 'zod';
import { BROKER_OPTIONS } from './broker-options.js';
import { setting, settingsOf } from './setting-declaration.js';

export const topics = z
  .strictObject({
    rewrite: setting(
      z.array(z.string()).max(256).prefault([]),
      `Topic rewrite rules, such as "publish old/+/# -> new/\${1}/\${2}". Each starts with publish, subscribe or both. The first matching rule applies, and access rules are checked against the rewritten topic. See docs/topics.md.`,
    ),
    auto_subscribe: setting(
      z.array(z.string()).max(64).prefault([]),
      `Subscriptions that are added for every client when it connects, such as "qos=1 commands/\${clientid}/#". The other options are nl, rap and rh=N.`,
    ),
    streams: setting(
      z.array(z.string()).max(64).prefault([]),
      'Streams, whose messages are stored for replay, such as "sensors keep=30d bytes=50GiB sensors/#". Each has a name, options, and a topic filter that overlaps no other stream. keep is the retention time (default 7 days), and bytes the size limit (default none). store is strict, relaxed (a crash may lose the last 100 ms), memory (lost on restart), or a storage such as s3. A reload applies changes. See docs/streams.md.',
    ),
    watch: setting(
      z.array(z.string()).max(256).prefault(['#']),
      'Topics that raise an alarm below $silent/ when they stop. "sensors/#" learns the limit of each topic, and "freezer/# silent=10m" sets it (1s to 30d). "lab/# silent=off" excludes topics. Other filters must not overlap, except that a plain "#" stands for all other topics. An empty list turns the feature off.',
    ),
    share_groups: setting(
      z.array(z.string()).max(2000).prefault([]),
      'Settings of individual share groups, such as "workers filter=jobs/# ack_timeout=30s max_deliveries=5" for $share/workers/. filter declares a queue, which stores messages without members. strategy overrides share_strategy. A member that exceeds ack_timeout (100ms to 24h) is disconnected. After max_deliveries (1 to 1000) failed deliveries, a message becomes a dead letter. max_inflight (1 to 65535) limits the unacknowledged messages of each member. retry_delay (10ms to 1h) delays retries. A reload applies changes. See docs/work-queues.md.',
    ),
    ...settingsOf(BROKER_OPTIONS['mqtt.topics']),
  })
  .prefault({});
