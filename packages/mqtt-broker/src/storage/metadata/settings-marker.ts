// A metadata key that exists while the cluster has stored settings. It lies among the queue records on purpose: a
// broker of 0.7.0, which does not know stored settings, fails to parse its value. So that broker cannot serve with the
// settings of its own configuration file.

/** Takes the place of a queue's name in the key. No share group can have this name. */
export const SETTINGS_MARKER = '+stored-settings';
/** @internal */
export const SETTINGS_MARKER_KEY = `mqtt/default/queues/${SETTINGS_MARKER}`;
