// A metadata key that releases 0.8.0 to 0.14.0 wrote with the stored settings. It lies among the queue records, but its
// value is not JSON, so their readers skip it.

/** Takes the place of a queue's name in the key. No share group can have this name. */
export const SETTINGS_MARKER = '+stored-settings';
/** @internal */
export const SETTINGS_MARKER_KEY = `mqtt/default/queues/${SETTINGS_MARKER}`;
