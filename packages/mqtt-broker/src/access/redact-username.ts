import { shortText } from '@robustmq/stdx/rate-limited-log';

/** Formats an unverified user name for the log. A token is redacted, because any reader of the log could use it. */
export function claimedInLog(name: string): string {
  const isToken = /\beyJ/.test(name) && name.split('.').length === 3;
  return isToken ? 'a token' : JSON.stringify(shortText(name));
}
