// Masks passwords and tokens in URLs, for messages, logs and printed settings.

const MASK = '********';
/** `code` is the key parameter of Azure Functions, and `p` the password parameter of InfluxDB. */
const SECRET_PARAMETER =
  /([?&](?:[\w.-]{0,32}(?:pass|password|passwd|passphrase|pwd|secret|token|key|sig|signature|auth|authorization|jwt|credentials?)|code|p)=)[^&\s"']+/gi;
/** Some web services accept a token as the user name, without a password. */
const TOKEN_AS_USER = /(https?:\/\/)[^\s:/@"']{1,512}:?@/gi;

const maskToken = (text: string): string => text.replace(TOKEN_AS_USER, `$1${MASK}@`);
const maskParameters = (text: string): string => text.replace(SECRET_PARAMETER, `$1${MASK}`);

/**
 * Masks the secrets in a URL. This works for malformed URLs too, such as one with a `#`, `/` or space in its password.
 */
export function maskUrl(given: string): string {
  const url = maskToken(given);
  const start = /^\s*[a-z][\w+.-]*:\/+/i.exec(url)?.[0].length ?? 0;
  const colon = url.indexOf(':', start);
  const at = url.lastIndexOf('@');
  return maskParameters(colon >= 0 && colon < at ? `${url.slice(0, colon)}:${MASK}${url.slice(at)}` : url);
}

/** Also masks the path and query of an HTTP URL. Services such as Slack and Discord put a webhook's secret there. */
export function maskWebhookUrl(url: string): string {
  // A path may contain `:` and `@`, which maskUrl() would take for the end of a password.
  const isAmbiguous = /^\s*https?:\/+[^/?#]+[/?#].*@/is.test(url);
  return isAmbiguous
    ? url.replace(/:.*/s, `://${MASK}`)
    : maskUrl(url).replace(/^(\s*https?:\/+[^/?#]+)[/?#].+/is, `$1/${MASK}`);
}

/** grpc-js quotes a header that it cannot send. */
const QUOTED_BEARER = /"Bearer .*"(?= contains illegal characters)/s;

/** Masks the secrets in URLs and bearer tokens within arbitrary text, such as a library's error message. */
export function maskUrlsIn(text: string): string {
  const masked = maskToken(text.replace(QUOTED_BEARER, `"Bearer ${MASK}"`));
  return maskParameters(masked.replace(/(:\/\/[^\s:/"']{0,256}:)[^\s"]{0,512}@/g, `$1${MASK}@`));
}

/**
 * Moves a URL's credentials into an Authorization header, so that no error quotes them. Unlike node:http, it accepts a
 * lone `%` in them.
 */
export function withBasicAuth(given: URL): { readonly url: URL; readonly headers: Readonly<Record<string, string>> } {
  if (given.username === '' && given.password === '') return { url: given, headers: {} };
  const url = new URL(given);
  url.username = '';
  url.password = '';
  const login = `${given.username}:${given.password}`.replace(/%([\da-f]{2})/gi, (_, hex: string) =>
    String.fromCharCode(Number.parseInt(hex, 16)),
  );
  return { url, headers: { authorization: `Basic ${Buffer.from(login, 'latin1').toString('base64')}` } };
}
