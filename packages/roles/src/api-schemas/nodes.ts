// POST /broker, GET /settings, POST /reload.

import * as z from 'zod';

/** `POST /broker`: drains a node or returns it to service. */
export const BrokerOrder = z.strictObject({
  node: z.number().int().describe('The id of the node.'),
  does: z
    .enum(['drain', 'serve'])
    .describe('`drain`: send its clients to the others, and take no more. `serve`: take clients again.'),
});
export type BrokerOrder = z.infer<typeof BrokerOrder>;

export const Setting = z.object({
  key: z.string().describe('As in the configuration, with dots: `mqtt.acl.default`.'),
  value: z.string().describe('As TOML. Secrets are not told.'),
  from: z.string().describe('Where it was given: a file with its line, a variable, a flag.'),
});
export type Setting = z.infer<typeof Setting>;

/** The settings of the node that received the request. */
export const Settings = z.object({
  node: z.number(),
  items: z.array(Setting).describe('What was given. All other settings have their defaults.'),
});
export type Settings = z.infer<typeof Settings>;

/** `POST /reload`: the node that receives the request reloads its configuration. */
export const Reloaded = z.object({
  applied: z.array(z.string()).describe('Settings that have changed and are in force.'),
  waiting: z.array(z.string()).describe('Settings that have changed and wait for a restart.'),
  say: z.string().describe('Both in a sentence.'),
});
export type Reloaded = z.infer<typeof Reloaded>;
