export { runApp } from './cli/command-line.js';
export { answerQueries, dashboardUrl, startHttp } from './http-api/http-server.js';
export { auditOfflineChanges } from './operations/offline-changes.js';
