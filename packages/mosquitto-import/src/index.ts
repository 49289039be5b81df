export { importBridges } from './import-bridges.js';
export { importMosquitto } from './import-command.js';
