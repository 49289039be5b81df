// The parts of the broker that only the server needs: its plug-in host and its settings.

export { installPlugins } from './aedes/plugin-chaining.js';
export { currentPlugin, passedErrors, runAsPlugin } from './aedes/plugin-context.js';
export { type BrokerSettings, CHANGEABLE_SETTINGS, optionsFromSettings } from './options-from-settings.js';
