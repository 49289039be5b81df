// The parts of the configuration that only the server needs.

export { reloadableSettings } from './config/setting-owners.js';
