import { invalidArgument } from '../contract/errors.js';

/**
 * Validates a PostgreSQL or Redis URL, because the client libraries report only "invalid URL" or an unknown host.
 * Throws INVALID_ARGUMENT.
 */
export function checkServerUrl(url: string, { hasSentinels = false }: { readonly hasSentinels?: boolean } = {}): void {
  const full = url.replace('@/', '@localhost/'); // pg accepts an empty host
  const parts = URL.canParse(full) ? new URL(full) : undefined;
  if (parts?.hostname.includes(',') || /@[^/?]*,/.test(url))
    throw invalidArgument('the url names several hosts: name the primary, or a host name that resolves to it');
  if (parts === undefined || parts.hash !== '')
    throw invalidArgument(
      'the url cannot be read: its form is scheme://user:password@host:port/database. In user and password write %23 for #, %2F for /, %3F for ?, %40 for @ and %25 for %',
    );
  if (/^redis/.test(url) && !/^\/?\d*$/.test(parts.pathname))
    throw invalidArgument(
      `the url names the database "${parts.pathname.slice(1)}": Redis databases are numbered from 0`,
    );
  if (hasSentinels && (parts.port !== '' || full !== url))
    throw invalidArgument(
      'with Sentinels, the url must have the name of the master instead of host and port: redis://mymaster/0',
    );
}
