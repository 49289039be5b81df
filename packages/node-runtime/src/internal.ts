// The parts of the configuration that only the server needs.

export { assessChanges } from './assess-changes.js';
export { type ClassifiedChange, classifyChanges, overriddenEdits } from './changed-settings.js';
export { withNodeOptions } from './config/environment.js';
export { exportSettings } from './config/export-settings.js';
export { printToml } from './config/print-config.js';
export { allSettings, settingAt } from './config/schema-key-tree.js';
export { isClusterSetting, reloadableSettings, rowOf } from './config/setting-owners.js';
export { ACCESS_SETTINGS, type Risk, SETTING_TABLE } from './config/setting-table.js';
export { checkFileToStore, readSharedFile, withMessageShards } from './config/shared-file.js';
export { parseFileContents } from './config/sources.js';
export { CredentialMismatch } from './errors.js';
