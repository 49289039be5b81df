// The `mqtt.topics` settings: topic rewriting, automatic subscriptions and silent topics.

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
    single_identifier_clients: setting(
      z.array(z.string()).max(100).prefault(['nodered*']),
      'The ids of clients that cannot handle several Subscription Identifiers in one message; * matches any text. For them, a message that matches several identifiers carries none. The default matches the ids that Node-RED generates.',
    ),
    // The list syntax of earlier releases. Each entry is converted to a `[streams.NAME]` table (earlier-lists.ts).
    streams: setting(z.array(z.string()).max(64).prefault([]), 'The earlier form of streams.'),
    // A topic's limit is its longest allowed silence. Without `silent=`, it is learned from the gaps between messages.
    watch: setting(
      z.array(z.string()).max(256).prefault(['#']),
      'Topics that raise an alarm below $silent/ when they stop. "sensors/#" learns the limit of each topic, and "freezer/# silent=10m" sets it (1s to 30d). "lab/# silent=off" excludes topics. Other filters must not overlap, except that a plain "#" stands for all other topics. An empty list turns the feature off.',
    ),
    // The list syntax of earlier releases. Each entry is converted to a `[queues.NAME]` table.
    share_groups: setting(z.array(z.string()).max(2000).prefault([]), 'The earlier form of queues.'),
    ...settingsOf(BROKER_OPTIONS['mqtt.topics']),
  })
  .prefault({});
