// POST /broker, GET /settings, POST /reload.

import * as z from 'zod';

/** `POST /broker`: drains a node or returns it to service. */
export const BrokerOrder = z.strictObject({
  node: z.number().int().describe('The id of the node.'),
  does: z
    .enum(['drain', 'serve'])
    .describe('`drain`: move the clients to other nodes and refuse new connections. `serve`: accept clients again.'),
});

export const Setting = z.object({
  key: z.string().describe('The dotted name of the setting, such as `mqtt.acl.default`.'),
  value: z.string().describe('The value as TOML. Secrets are redacted.'),
  from: z.string().describe('The source of the value: a file and line, an environment variable, or a flag.'),
});

/** The settings of the node that received the request. */
export const Settings = z.object({
  node: z.number(),
  items: z.array(Setting).describe('The settings that are set explicitly. All other settings have their defaults.'),
});

/** `POST /reload`: the node that receives the request reloads its configuration. */
export const Reloaded = z.object({
  applied: z.array(z.string()).describe('Changed settings that were applied.'),
  pending: z
    .array(z.string())
    .optional()
    .describe('Settings that were accepted but are not in effect yet, such as streams that other nodes lack.'),
  waiting: z.array(z.string()).describe('Changed settings that require a restart.'),
  say: z.string().describe('A summary of the lists.'),
});
