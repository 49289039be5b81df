// Generates the section of docs/reference/errors.md on fatal errors, from their catalogue and the remedies below.

const TODO = {
  USAGE: 'Correct the command line.',
  CONFIG_UNREADABLE: 'Correct the path, the permissions, or the reported line and column.',
  CONFIG_INVALID: 'Correct each reported setting; see [configuration.md](configuration.md).',
  PORT_IN_USE: 'Stop the other process, or change the reported setting to another address.',
  ADDRESS_UNUSABLE: 'Change the reported setting to a local address and a port above 1023.',
  DATA_PATH_UNUSABLE: 'Correct the permissions, or set `data_path`.',
  DATA_PATH_IN_USE: 'Stop the process with the reported pid, or set `data_path`.',
  DATA_PATH_MISMATCH: 'Point `data_path` at the directory of this node, or correct `cluster_name` or `node_id`.',
  DATA_PATH_CORRUPT: 'Restore it from a backup, or start a new node with an empty directory.',
  TOO_FEW_FILE_DESCRIPTORS: 'Raise the limit, or lower the setting.',
  NATIVE_BINDING_MISSING: 'Install the complete package for this platform.',
  NODE_ID_TAKEN: 'Give this node another `node_id`, or stop the other process.',
  NODE_DECOMMISSIONED:
    'Remove the service or container of this node; see [Remove a node](../cluster.md#remove-a-node).',
  RELEASE_TOO_OLD:
    'Upgrade one release at a time, or stop all nodes and upgrade them together; see [Upgrade](../upgrade.md).',
  BROKER_TAKEN:
    'None: after a restart, this node serves alongside its peers or goes on standby. If the message names another cluster, give each cluster its own bucket, prefix or schema.',
  META_SILENT: 'Check the metadata nodes. The operation is retried.',
  START_FAILED: 'See the cause.',
  START_DEADLINE: 'Follow the advice in the message; raise `start.deadline` if the machine is slow.',
  NO_ANSWER: 'Start the server, or specify its data directory (`--data-path`) or the settings it was started with.',
  STOP_DEADLINE: 'Check the server log for the component that is still closing.',
  NOT_SAFE: '`status` shows the missing replicas. Retry when replication is complete.',
  STILL_CONNECTED: 'Check the node with `status`, or block the client with `bans add`.',
  BACKUP_REFUSED: 'Follow the advice in the message.',
  BACKUP_RUNNING: 'Wait until the other backup has ended.',
  BACKUP_FAILED: 'Correct the cause, then run the command again. Earlier backups are unchanged.',
  BACKUP_DAMAGED: 'Use another backup from `backups list`. If the cluster still runs, create a new one.',
  INTERRUPTED: 'None.',
  ACCESS_DENIED: 'Use a valid token that has the required role, or the `grpc.secret` of the cluster.',
  OPERATION_FAILED: 'Check the log of the server.',
  DECLINED: 'None: nothing was changed. `--yes` skips the question.',
  CLOSE_FAILED: 'No acknowledged data is lost; the node recovers on its next start.',
};

/** Errors without a single fixed exit code. */
const EXIT_CODES = { START_FAILED: 'that of the cause', INTERRUPTED: '130 or 143' };

/** `errors` is RUNTIME_ERRORS of node-runtime. Throws if an error has no remedy, or a remedy has no error. */
export function processErrors(errors) {
  const differing = [...new Set([...Object.keys(errors), ...Object.keys(TODO)])].filter(
    (code) => !(code in errors && code in TODO),
  );
  if (differing.length > 0)
    throw new RangeError(`scripts/reference/process-errors.mjs does not match the catalogue: ${differing}`);
  const rows = Object.entries(errors).map(
    ([code, { when, exitCode }]) => `| \`${code}\` | ${when} | ${TODO[code]} | ${EXIT_CODES[code] ?? exitCode} |`,
  );
  return [
    '### `RuntimeError`, packages/node-runtime',
    '',
    'These errors terminate the process:',
    '',
    '| code | when | what to do | exit code |',
    '|---|---|---|---|',
    ...rows,
  ].join('\n');
}
