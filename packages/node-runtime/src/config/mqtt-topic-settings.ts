// The `mqtt.topics` settings: topic rewriting, automatic subscriptions and streams.

import * as z from 'zod';
import { BROKER_OPTIONS } from './broker-options.js';
import { setting, settingsOf } from './setting.js';

export const topics = z
  .strictObject({
    rewrite: setting(
      z.array(z.string()).max(256).prefault([]),
      `Rules such as "publish old/+/# -> new/\${1}/\${2}", with publish, subscribe or both; the first that fits decides, and access rules judge the result. docs/topics.md has the form.`,
    ),
    auto_subscribe: setting(
      z.array(z.string()).max(64).prefault([]),
      `What every client is subscribed to when it connects, such as "qos=1 commands/\${clientid}/#"; nl, rap and rh=N are the other options.`,
    ),
    streams: setting(
      z.array(z.string()).max(64).prefault([]),
      'Topics whose messages are kept to be read again, such as "sensors keep=30d bytes=50GiB sensors/#": a name, how long (7 days), how much (no bound), how safe (store=strict, store=relaxed: a crash may take the newest tenth of a second, store=memory: gone with the process, store=s3 and the like: in that storage), and a topic filter that overlaps no other. docs/streams.md has the rest.',
    ),
    ...settingsOf(BROKER_OPTIONS['mqtt.topics']),
  })
  .prefault({});
