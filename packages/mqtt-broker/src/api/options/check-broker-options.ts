// Validates broker options without starting a broker. Reports every error that would fail startup, and opens nothing
// but files.

import type { Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';
import { forEachTimeSliced } from '@robustmq/stdx/time-sliced-loop';
import { type AclRule, parseConfiguredRule } from '../../access/acl-rule.js';
import { RuleTable } from '../../access/acl-rule-table.js';
import { RuleWarningCache } from '../../access/acl-rule-warnings.js';
import type { AuthOptions } from '../../access/auth-options.js';
import { HttpAuthenticator } from '../../access/http-authenticator.js';
import { HttpAuthorizer } from '../../access/http-authorizer.js';
import { listenerPolicy, orderOf, warnOfUncheckedUsers } from '../../access/login-order.js';
import { configuredUsers } from '../../access/password-authenticator.js';
import { readPasswordFile } from '../../access/password-file.js';
import { checkQuic } from '../../network/transport/quic-listener.js';
import { TlsCredentials } from '../../network/transport/tls-credentials.js';
import { TrustedAddressSet } from '../../network/transport/trusted-address-set.js';
import { holdersOf, streamSetOf } from '../../storage/log/message-shards.js';
import { checkStreamChange, resolveStreamPolicies, type StreamPolicy } from '../../storage/log/stream-config-parser.js';
import { checkStorages } from '../../storage/log/stream-shard-assignment.js';
import { type BrokerOptions, type ListenerOptions, resolveBrokerOptions } from './options.js';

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

export interface OptionProblem {
  /** The option that has it. `rules` are those of `auth.acl`. */
  readonly option:
    | 'rewrite'
    | 'autoSubscribe'
    | 'storageRules'
    | 'streams'
    | 'watch'
    | 'queues'
    | 'listeners'
    | 'auth'
    | 'rules'
    | 'several';
  readonly message: string;
}

type Check = (option: OptionProblem['option'], work: () => unknown) => Promise<void>;

/** Returns one message per error in the options, or an empty list if they are valid. */
export async function checkBroker(options: BrokerOptions, deps: CheckBrokerDeps): Promise<readonly string[]> {
  return (await findOptionProblems(options, deps)).map(({ message }) => message);
}

export async function findOptionProblems(options: BrokerOptions, deps: CheckBrokerDeps): Promise<OptionProblem[]> {
  const problems: OptionProblem[] = [];
  const check: Check = async (option, work) => {
    try {
      await work();
    } catch (error) {
      problems.push({ option, message: errorMessage(error) });
    }
  };
  const { rewrite = [], autoSubscribe = [], engine = {}, ...rest } = options;
  const { streams = [], storageRules = [], watch = [], queues = {}, ...engineLimits } = engine;
  await check('several', () => resolveBrokerOptions({ ...rest, engine: engineLimits }));
  for (const line of rewrite) await check('rewrite', () => resolveBrokerOptions({ rewrite: [line] }));
  for (const one of autoSubscribe) await check('autoSubscribe', () => resolveBrokerOptions({ autoSubscribe: [one] }));
  for (const rule of storageRules) await check('storageRules', () => checkHolders({ storageRules: [rule] }, deps));
  for (const stream of streams) await check('streams', () => checkHolders({ streams: [stream] }, deps));
  for (const entry of watch) await check('watch', () => resolveBrokerOptions({ engine: { watch: [entry] } }));
  for (const [name, queue] of Object.entries(queues))
    await check('queues', () => resolveBrokerOptions({ engine: { queues: { [name]: queue } } }));
  // Counts and overlaps can only be checked on the complete options.
  if (problems.length === 0)
    await check('several', () => {
      for (const warning of resolveBrokerOptions(options).warnings) deps.logger.warn(warning);
      if (deps.runningStreams)
        checkStreamChange(resolveStreamPolicies(deps.runningStreams), resolveStreamPolicies(streams));
    });
  for (const listener of options.listeners ?? []) {
    const { kind, name = kind, auth = {} } = listener;
    await check('listeners', () => checkListener(listener, deps));
    await check('auth', () => listenerPolicy(options.auth ?? {}, { name, auth }));
    await check('listeners', () => auth.passwordFile !== undefined && readPasswordFile(auth.passwordFile));
  }
  await checkAuth(options.auth ?? {}, deps, check);
  return problems;
}

function checkHolders(given: NonNullable<BrokerOptions['engine']>, { storages }: CheckBrokerDeps): void {
  const { engine } = resolveBrokerOptions({ engine: given });
  checkStorages(holdersOf(streamSetOf(engine), engine), storages);
}

async function checkListener(listener: ListenerOptions, deps: CheckBrokerDeps): Promise<void> {
  if (listener.kind === 'quic') await checkQuic(listener.tls);
  else new TrustedAddressSet(listener.proxyProtocol ?? []);
  if (listener.kind === 'ws' || listener.kind === 'wss') new TrustedAddressSet(listener.trustedProxies ?? []);
  if (listener.kind === 'tcp' || listener.kind === 'ws') return;
  const { clock, logger, onTlsProblem = (problem) => logger.warn(problem) } = deps;
  const credentials = await TlsCredentials.load(listener.tls, { clock, logger });
  credentials.close();
  const { problem } = credentials.files;
  if (problem !== undefined) onTlsProblem(problem);
}

/**
 * Validates the options without starting a broker. Reports each error that Access.open() would throw, and
 * logs the warnings. Reads files, but does not contact HTTP services.
 */
async function checkAuth(
  options: AuthOptions,
  { clock, logger }: { readonly clock: Clock; readonly logger: Logger },
  check: Check,
): Promise<void> {
  const { users = {}, passwordFile, jwt, http, acl } = options;
  const rules: AclRule[] = [];
  await forEachTimeSliced(
    clock,
    acl?.rules ?? [],
    (rule) => void check('rules', () => rules.push(parseConfiguredRule(rule))),
  );
  const checks: (() => unknown)[] = [
    ...(acl?.shareRules ?? []).map((rule) => () => parseConfiguredRule(rule)),
    ...Object.entries(users).map(
      ([name, hash]) =>
        () =>
          configuredUsers({ [name]: hash }),
    ),
    () => passwordFile !== undefined && readPasswordFile(passwordFile),
    async () => jwt && (await import('../../access/jwt-authenticator.js')).JwtAuthenticator.open(jwt, clock),
    () => http && new HttpAuthenticator(http, clock),
    () => acl?.http && new HttpAuthorizer(acl.http, { clock }),
    () => orderOf(options.order, options),
  ];
  warnOfUncheckedUsers(options, logger);
  for (const work of checks) await check('auth', work);
  for (const warning of await new RuleWarningCache().refresh(RuleTable.of(rules), rules, clock)) logger.warn(warning);
}
