import { Histogram } from './histogram.js';

/** The counters of a run. All its clients update one shared instance. */
export class Counters {
  sent = 0;
  acked = 0;
  /** Messages that the broker rejected. */
  refused = 0;
  received = 0;
  /** Messages from other runs, or delivered to the wrong subscriber. */
  foreign = 0;
  /** How often the publishers' windows were reset because no message arrived for a second. */
  stalls = 0;
  disconnects = 0;
  /** Unexpected acknowledgements. */
  errors = 0;
  lastReceivedMs = 0;
  /** The time from when a message was due until it arrived, in microseconds. Recorded only while measuring. */
  latency = new Histogram();
  /** The time from PUBLISH to acknowledgement, in microseconds. Recorded only while measuring. */
  ackLatency = new Histogram();
  measuring = false;
}
