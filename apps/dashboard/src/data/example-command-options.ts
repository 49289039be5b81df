import { posixQuoted } from '@robustmq/stdx/shell-quoting';

/** Returns the options of `mosquitto_sub` for a listener such as `mqtt://127.0.0.1:1883`; none unless it is plain TCP. */
export function clientOptions(url: string): string | undefined {
  const [, host, port] = /^mqtt:\/\/\[?(.+?)\]?:(\d+)$/.exec(url) ?? [];
  return host === undefined ? undefined : `-h ${posixQuoted(host)} -p ${port}`;
}
