// Runs the startup step that finds a node's id. It precedes the others, because they all need that id.

import { type LoadedConfig, type NodeLogger, type RunContext, StartupShutdownSequence } from '@robustmq/node-runtime';
import { loadClusterTls } from '@robustmq/node-runtime/tls';
import type { Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Disk } from '@robustmq/wal';
import { preserveOwnership } from '../data-directory/file-ownership.js';
import { awaitAssignment } from '../join/await-assignment.js';
import { loopbackBindWarning } from '../rpc-clients/loopback-bind.js';
import { checkCertificates } from './certificate-files.js';
import { withAllTakenPorts } from './port-conflicts.js';
import { STEPS } from './startup-step-names.js';

interface JoinStepDeps {
  readonly loaded: LoadedConfig;
  readonly load: () => LoadedConfig;
  readonly context: Required<RunContext>;
  readonly warnings: readonly string[];
  readonly isEmbedded: boolean;
  readonly log: NodeLogger;
  readonly clock: Clock;
  readonly disk: Disk;
}

/**
 * The deadline of one attempt in a server. A server retries forever, whereas an embedded node fails at its start
 * deadline.
 */
const ATTEMPT_MS_MAX = 3_600_000;

/** Joins the cluster, and returns the settings with the assigned `node_id` and `meta.peers`. */
export async function runJoinStep(deps: JoinStepDeps): Promise<LoadedConfig> {
  const { loaded, load, context, isEmbedded, log, clock } = deps;
  const { config } = loaded;
  context.onHangUp(() => {
    try {
      load();
      log.info('SIGHUP: the configuration is valid, and is applied when this node has joined its cluster');
    } catch (error) {
      log.error(`SIGHUP: the configuration was not reloaded: ${errorMessage(error)}`);
    }
  });
  for (const warning of deps.warnings) log.warn(warning);
  void loopbackBindWarning(config.grpc.bind, config.join ?? []).then((warning) => warning && log.warn(warning));
  const tls = await loadClusterTls(config);
  const problem = (await checkCertificates(deps, 'grpc.tls'))?.problem;
  if (problem !== undefined) log.error(problem); // it may be the reason for the wait
  if (config.http.bind !== 'off') await checkCertificates(deps, 'http.tls'); // fail now instead of after the wait
  using ownership = preserveOwnership(config);
  await using steps = new StartupShutdownSequence({
    log,
    clock,
    signal: context.stopSignal,
    deadlineMs: isEmbedded ? config.start.deadline_ms : ATTEMPT_MS_MAX,
    level: log.show ? 'debug' : 'info',
  });
  context.adopt({ shutdownDeadlineMs: config.shutdown.deadline_ms, activity: () => steps.activity });
  await steps.step(STEPS.join, {}, (signal, note) => {
    const onWaiting = (waitingFor: string) => {
      note(waitingFor);
      if (!isEmbedded) steps.progress(undefined);
    };
    note('waiting for the nodes of join');
    return awaitAssignment({ ...deps, tls, signal, onWaiting }).catch(async (error: unknown) => {
      ownership.cancelIfRefused(await withAllTakenPorts(error, config));
    });
  });
  return load();
}
