// The `mqtt` settings. Those that correspond to broker options are generated from the broker's option tables
// (packages/mqtt-broker/src/limits/option-tables.ts).

import * as z from 'zod';
import { BROKER_OPTIONS } from './broker-options.js';
import { acl, auth } from './mqtt-access-settings.js';
import { cluster } from './mqtt-cluster-settings.js';
import { listeners } from './mqtt-listener-settings.js';
import { topics } from './mqtt-topic-settings.js';
import { setting, settingsOf } from './setting-declaration.js';

const limits = z.strictObject(settingsOf(BROKER_OPTIONS['mqtt.limits'])).prefault({});
const checks = z.strictObject(settingsOf(BROKER_OPTIONS['mqtt.checks'])).prefault({});
const presence = z
  .strictObject({
    enabled: setting(
      z.boolean().prefault(false),
      'Whether the state of each client, online or offline, is retained at $presence/<client id>. See docs/presence.md.',
    ),
    offline_expiry_seconds: setting(
      z.int().min(1).max(0xffff_ffff).prefault(86_400),
      'How long the presence of an offline client is retained, in seconds.',
    ),
  })
  .prefault({});
const flapping = z.strictObject(settingsOf(BROKER_OPTIONS['mqtt.flapping'])).prefault({});

const PROCESSES_MAX = 64;
const processes = setting(
  z
    .union([z.int().min(1).max(PROCESSES_MAX), z.literal('auto')], {
      error: `must be a whole number from 1 to ${PROCESSES_MAX}, or "auto"`,
    })
    .prefault(1),
  'The number of server processes. All but one are listener processes that handle client connections, so that the server can use several CPU cores. auto: one per core, up to 8. Requires Linux and Node.js 22.12 or later.',
);

const commitDelay = setting(
  z.int().min(0).max(100).prefault(5),
  'While many clients each publish occasionally, their messages wait up to this long to share a disk sync, in milliseconds. In a cluster, they may wait as long again for the messages of other nodes. A lone or frequent publisher never waits. 0 turns the delay off.',
);

const PLUGINS_MAX = 64;
const plugins = setting(
  z.array(z.string().min(1)).max(PLUGINS_MAX).prefault([]),
  'Modules that extend the broker through the aedes API: file paths or npm packages, resolved from the directory of the configuration file. They run with the privileges of the server. See docs/plugins.md.',
);

export const mqtt = z
  .strictObject({
    processes,
    commit_delay_ms: commitDelay,
    plugins,
    listeners,
    auth,
    acl,
    topics,
    presence,
    limits,
    checks,
    flapping,
    cluster,
  })
  .prefault({});
