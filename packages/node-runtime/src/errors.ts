import { CodedError, type CodedErrorOptions, type ErrorKind } from '@robustmq/stdx/coded-error';
import { shareClassIdentity } from '@robustmq/stdx/module-copies';
import { EXIT_CODES, type ExitCode } from './exit-codes.js';

/** An operational error of the process, with its exit code. */
export interface RuntimeErrorKind extends ErrorKind {
  readonly exitCode: ExitCode;
}

export const RUNTIME_ERRORS = {
  USAGE: {
    next: 'never',
    exitCode: EXIT_CODES.usage,
    when: 'the command line has an unknown command or flag, or a flag has no value',
  },
  CONFIG_UNREADABLE: {
    next: 'never',
    exitCode: EXIT_CODES.config,
    when: 'the configuration file is missing, unreadable, or not valid TOML',
  },
  CONFIG_INVALID: {
    next: 'never',
    exitCode: EXIT_CODES.config,
    when: 'a setting is unknown or has an invalid value, or two settings conflict',
  },
  PORT_IN_USE: {
    next: 'later',
    exitCode: EXIT_CODES.unavailable,
    when: 'a configured listen address is in use by another process',
  },
  ADDRESS_UNUSABLE: {
    next: 'never',
    exitCode: EXIT_CODES.config,
    when: 'a listen address does not belong to this machine, or this user may not bind it',
  },
  DATA_PATH_UNUSABLE: {
    next: 'never',
    exitCode: EXIT_CODES.config,
    when: 'the data directory cannot be created, read or written, or contains unrelated files',
  },
  DATA_PATH_IN_USE: {
    next: 'later',
    exitCode: EXIT_CODES.unavailable,
    when: 'another running process has locked the data directory',
  },
  DATA_PATH_MISMATCH: {
    next: 'never',
    exitCode: EXIT_CODES.config,
    when: 'the data directory belongs to another cluster or node, or has a different format version',
  },
  DATA_PATH_CORRUPT: {
    next: 'never',
    exitCode: EXIT_CODES.runtime,
    when: 'the identity file of the data directory is damaged',
  },
  TOO_FEW_FILE_DESCRIPTORS: {
    next: 'never',
    exitCode: EXIT_CODES.config,
    when: 'the open-file limit is too low for the configured number of connections',
  },
  NATIVE_BINDING_MISSING: {
    next: 'never',
    exitCode: EXIT_CODES.unavailable,
    when: 'a native module is missing or was built for another platform',
  },
  NODE_ID_TAKEN: {
    next: 'never',
    exitCode: EXIT_CODES.unavailable,
    when: 'another running process is registered in the cluster with this node_id',
  },
  NODE_DECOMMISSIONED: {
    next: 'never',
    exitCode: EXIT_CODES.config,
    when: 'the node with this node_id was decommissioned, and cannot rejoin the cluster',
  },
  RELEASE_TOO_OLD: {
    next: 'never',
    exitCode: EXIT_CODES.config,
    when: 'a running node of the cluster has a release that is too old for a rolling upgrade',
  },
  BROKER_TAKEN: {
    next: 'later',
    exitCode: EXIT_CODES.unavailable,
    when: 'other nodes have taken over from this broker, or are serving instead of it',
  },
  META_SILENT: {
    next: 'unknown',
    exitCode: EXIT_CODES.unavailable,
    when: 'the metadata service did not respond in time',
  },
  START_FAILED: {
    next: 'never',
    exitCode: EXIT_CODES.runtime,
    when: 'a startup step failed; the exit code is that of its cause',
  },
  START_DEADLINE: {
    next: 'later',
    exitCode: EXIT_CODES.unavailable,
    when: 'a startup step missed its deadline, for example because of an unreachable metadata peer or a slow disk',
  },
  NO_ANSWER: {
    next: 'later',
    exitCode: EXIT_CODES.unavailable,
    when: 'the server is not running or does not respond to the command',
  },
  STOP_DEADLINE: {
    next: 'later',
    exitCode: EXIT_CODES.runtime,
    when: 'the server is still running after its shutdown deadline',
  },
  NOT_SAFE: {
    next: 'later',
    exitCode: EXIT_CODES.runtime,
    when: 'a safe stop or a removal was refused or has stalled, because the cluster depends on the node',
  },
  STILL_CONNECTED: {
    next: 'later',
    exitCode: EXIT_CODES.runtime,
    when: 'the client is still connected after a disconnect request, or a node did not confirm the disconnect',
  },
  BACKUP_REFUSED: {
    next: 'never',
    exitCode: EXIT_CODES.config,
    when: 'the cluster cannot be backed up, or the backup location is unsuitable or has no backup that this version reads',
  },
  BACKUP_RUNNING: {
    next: 'later',
    exitCode: EXIT_CODES.unavailable,
    when: 'another backup of the cluster is in progress',
  },
  BACKUP_FAILED: {
    next: 'later',
    exitCode: EXIT_CODES.runtime,
    when: 'the backup location cannot be read or written, or the backup was interrupted',
  },
  BACKUP_DAMAGED: {
    next: 'never',
    exitCode: EXIT_CODES.runtime,
    when: 'a file of a backup is missing, truncated or corrupt; the message names it',
  },
  ACCESS_DENIED: {
    next: 'never',
    exitCode: EXIT_CODES.config,
    when: 'the server refused the token or the secret of a command, or the token lacks the required role',
  },
  OPERATION_FAILED: {
    next: 'never',
    exitCode: EXIT_CODES.runtime,
    when: 'the server failed to carry out a command; its log has the cause',
  },
  DECLINED: {
    next: 'never',
    exitCode: EXIT_CODES.runtime,
    when: 'a command asked before destroying data, and the answer was not yes',
  },
  INTERRUPTED: {
    next: 'never',
    exitCode: EXIT_CODES.interrupted,
    when: 'a shutdown signal arrived before startup or a command was complete',
  },
  CLOSE_FAILED: {
    next: 'never',
    exitCode: EXIT_CODES.runtime,
    when: 'a component failed to close during shutdown; the message names it',
  },
} as const satisfies Readonly<Record<string, RuntimeErrorKind>>;

export type RuntimeErrorCode = keyof typeof RUNTIME_ERRORS;

/** The error class of this package. Its one-line message tells the operator what happened, why, and what to do. */
export class RuntimeError extends CodedError<RuntimeErrorCode> {
  constructor(code: RuntimeErrorCode, message: string, options?: CodedErrorOptions) {
    super({ code, kind: RUNTIME_ERRORS[code] }, message, options);
  }
}
shareClassIdentity(RuntimeError, 'RuntimeError');
