// A key among the queue records that exists while the cluster has stored settings. A broker of 0.7.0 fails to parse its
// value, and so cannot serve with its own file.

/** No group can have this name. */
export const SETTINGS_MARKER = '+stored-settings';
/** @internal */
export const SETTINGS_MARKER_KEY = `mqtt/default/queues/${SETTINGS_MARKER}`;
