import type { Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { type Logger, nullLogger } from '@robustmq/stdx/logger';
import { nullMetrics } from '@robustmq/stdx/metrics';
import { LimitedLog } from '@robustmq/stdx/rate-limited-log';
import { type AclRule, parseConfiguredRule } from './acl-rule.js';
import { ruleWarnings } from './acl-rule-warnings.js';
import type { AuthOptions } from './auth-options.js';
import { orderOf, warnOfUncheckedUsers } from './auth-setup.js';
import { HttpAuthenticator } from './http-authenticator.js';
import { HttpAuthorizer } from './http-authorizer.js';
import { JwtAuthenticator } from './jwt-authenticator.js';
import { configuredUsers } from './password-authenticator.js';
import { readPasswordFile } from './password-file.js';

/**
 * Validates the options without starting a broker. Returns a message for each error that openAccess() would throw, and
 * logs the warnings. Reads files, but does not contact HTTP services.
 */
export async function checkAuth(
  options: AuthOptions,
  { clock, logger }: { readonly clock: Clock; readonly logger: Logger },
): Promise<readonly string[]> {
  const { users = {}, passwordFile, jwt, http, acl } = options;
  const rules: AclRule[] = [];
  const checks: (() => unknown)[] = [
    ...(acl?.rules ?? []).map((rule) => () => rules.push(parseConfiguredRule(rule))),
    ...(acl?.shareRules ?? []).map((rule) => () => parseConfiguredRule(rule)),
    ...Object.entries(users).map(
      ([name, hash]) =>
        () =>
          configuredUsers({ [name]: hash }),
    ),
    () => passwordFile !== undefined && readPasswordFile(passwordFile),
    () => jwt && JwtAuthenticator.open(jwt, clock),
    () => http && new HttpAuthenticator(http, clock),
    () =>
      acl?.http &&
      new HttpAuthorizer(acl.http, { clock, metrics: nullMetrics, refusals: new LimitedLog(clock, nullLogger) }),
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
