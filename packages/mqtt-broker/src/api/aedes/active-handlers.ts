// What a program has registered on an aedes instance. Every message reads this, so it is a separate object: V8 stores
// the properties of the instance in a hash table, where each read is slow.

import { DEFAULT_HANDLERS, type Handlers } from './default-handlers.js';

export class ActiveHandlers {
  /** The values of the instance's handler properties. */
  readonly handlers: Handlers = { ...DEFAULT_HANDLERS };
  /** Whether authorizePublish or published is set. */
  checksMessages = false;
  /** Whether published or a listener of `publish` is set. */
  observesMessages = false;
  /** Whether the event `ack` has had a listener. */
  observesAcks = false;
}
