// Validates broker options without starting a broker. Reports every error that would fail startup, and opens nothing
// but files.

import type { Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';
import { nullMetrics } from '@robustmq/stdx/metrics';
import { Acl } from './access/acl.js';
import type { AclRule } from './access/acl-rule.js';
import { ruleWarnings } from './access/acl-rule-warnings.js';
import type { AuthOptions } from './access/auth-options.js';
import { configuredRuleParser, listenerPolicy, orderOf, warnOfUncheckedUsers } from './access/auth-setup.js';
import { HttpAuthenticator } from './access/http-authenticator.js';
import { HttpAuthorizer } from './access/http-authorizer.js';
import { configuredUsers } from './access/password-authenticator.js';
import { readPasswordFile } from './access/password-file.js';
import { holdersOf, streamSetOf } from './log/message-shards.js';
import { checkStreamChange, resolveStreamPolicies, type StreamPolicy } from './log/stream-config-parser.js';
import { checkStorages } from './log/stream-shard-assignment.js';
import { type BrokerOptions, type ListenerOptions, resolveBrokerOptions } from './options.js';
import { openQueueWarning } from './queues/queue-consumers.js';
import { resolveQueueEntries } from './routing/share-group-policy.js';
import { TlsCredentials } from './transport/tls-credentials.js';
import { TrustedAddressSet } from './transport/trusted-address-set.js';

export interface CheckBrokerDeps {
  readonly clock: Clock;
  /** Receives warnings, for example about a certificate that expires soon. */
  readonly logger: Logger;
  /** @internal Receives the problem of TLS files with which a listener would start, but not work. Default: a warning. */
  readonly onTlsProblem?: ((problem: string) => void) | undefined;
  /** The names of the storages other than the default one. */
  readonly storages: readonly string[];
  /** The streams with which the broker started, if the options are meant for a running broker. */
  readonly runningStreams?: readonly (StreamPolicy | string)[];
}

/** Returns one message per error in the options, or an empty list if they are valid. */
export async function checkBroker(options: BrokerOptions, deps: CheckBrokerDeps): Promise<readonly string[]> {
  const problems: string[] = [];
  const check = async (work: () => unknown): Promise<void> => {
    try {
      await work();
    } catch (error) {
      problems.push(errorMessage(error));
    }
  };
  const { rewrite = [], autoSubscribe = [], engine = {}, ...rest } = options;
  const { streams = [], storageRules = [], watch = [], shareGroups = [], queues = {}, ...engineLimits } = engine;
  await check(() => resolveBrokerOptions({ ...rest, engine: engineLimits }));
  for (const line of rewrite) await check(() => resolveBrokerOptions({ rewrite: [line] }));
  for (const one of autoSubscribe) await check(() => resolveBrokerOptions({ autoSubscribe: [one] }));
  for (const rule of storageRules) await check(() => checkHolders({ storageRules: [rule] }, deps));
  for (const stream of streams) await check(() => checkHolders({ streams: [stream] }, deps));
  for (const entry of watch) await check(() => resolveBrokerOptions({ engine: { watch: [entry] } }));
  for (const entry of shareGroups) await check(() => resolveBrokerOptions({ engine: { shareGroups: [entry] } }));
  for (const [name, queue] of Object.entries(queues))
    await check(() => resolveBrokerOptions({ engine: { queues: { [name]: queue } } }));
  // Counts and overlaps can only be checked on the complete options.
  if (problems.length === 0)
    await check(() => {
      for (const warning of resolveBrokerOptions(options).warnings) deps.logger.warn(warning);
      if (deps.runningStreams)
        checkStreamChange(resolveStreamPolicies(deps.runningStreams), resolveStreamPolicies(streams));
    });
  for (const listener of options.listeners ?? []) {
    const { kind, name = kind, auth = {} } = listener;
    await check(() => checkListener(listener, deps));
    await check(() => listenerPolicy(options.auth ?? {}, { name, auth }));
    await check(() => auth.passwordFile !== undefined && readPasswordFile(auth.passwordFile));
  }
  problems.push(...(await checkAuth(options.auth ?? {}, deps)));
  if (problems.length === 0) warnOfOpenQueues(options, deps.logger);
  return problems;
}

function warnOfOpenQueues({ auth = {}, engine = {} }: BrokerOptions, logger: Logger): void {
  const parse = configuredRuleParser(auth);
  const acl = new Acl(
    (auth.acl?.rules ?? []).map((rule) => parse(rule)),
    auth.acl ?? {},
  );
  if (acl.leavesGroupsOpen)
    for (const warning of resolveQueueEntries(engine).flatMap(openQueueWarning)) logger.warn(warning);
}

function checkHolders(given: NonNullable<BrokerOptions['engine']>, { storages }: CheckBrokerDeps): void {
  const { engine } = resolveBrokerOptions({ engine: given });
  checkStorages(holdersOf(streamSetOf(engine), engine), storages);
}

async function checkListener(listener: ListenerOptions, deps: CheckBrokerDeps): Promise<void> {
  if (listener.kind !== 'quic') new TrustedAddressSet(listener.proxyProtocol ?? []);
  if (listener.kind === 'ws' || listener.kind === 'wss') new TrustedAddressSet(listener.trustedProxies ?? []);
  if (listener.kind === 'tcp' || listener.kind === 'ws') return;
  const { clock, logger, onTlsProblem = (problem) => logger.warn(problem) } = deps;
  const credentials = await TlsCredentials.load(listener.tls, { clock, logger });
  credentials.close();
  const { problem } = credentials.files;
  if (problem !== undefined) onTlsProblem(problem);
}

/**
 * Validates the options without starting a broker. Returns a message for each error that openAccess() would throw, and
 * logs the warnings. Reads files, but does not contact HTTP services.
 */
async function checkAuth(
  options: AuthOptions,
  { clock, logger }: { readonly clock: Clock; readonly logger: Logger },
): Promise<readonly string[]> {
  const { users = {}, passwordFile, jwt, http, acl } = options;
  const parse = configuredRuleParser(options);
  const rules: AclRule[] = [];
  const checks: (() => unknown)[] = [
    ...(acl?.rules ?? []).map((rule) => () => rules.push(parse(rule))),
    ...(acl?.shareRules ?? []).map((rule) => () => parse(rule)),
    ...Object.entries(users).map(
      ([name, hash]) =>
        () =>
          configuredUsers({ [name]: hash }),
    ),
    () => passwordFile !== undefined && readPasswordFile(passwordFile),
    async () => jwt && (await import('./access/jwt-authenticator.js')).JwtAuthenticator.open(jwt, clock),
    () => http && new HttpAuthenticator(http, clock),
    () => acl?.http && new HttpAuthorizer(acl.http, { clock, metrics: nullMetrics }),
    () => orderOf(options.order, options),
  ];
  warnOfUncheckedUsers(options, logger);
  const problems: string[] = [];
  for (const check of checks) {
    try {
      await check();
    } catch (error) {
      problems.push(errorMessage(error));
    }
  }
  for (const warning of ruleWarnings(rules)) logger.warn(warning);
  return problems;
}
