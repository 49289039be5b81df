export { importBridges } from './import-bridges.js';
export { type ImportDeps, importMosquitto } from './import-command.js';
