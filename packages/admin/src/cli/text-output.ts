import type { BrokerEvent, Payload } from '../api-schemas/v2/index.js';

export const payloadText = ({ data, encoding, truncated }: Payload): string =>
  `${encoding === 'utf8' ? data : `0x${Buffer.from(data, 'base64').toString('hex')}`}${truncated ? '…' : ''}`;

/** Aligns the cells of a table. */
export function columns(rows: readonly (readonly string[])[]): string[] {
  const widthOf = (column: number) => Math.max(...rows.map((row) => row[column]?.length ?? 0));
  const widths = rows[0]?.map((_, column) => widthOf(column)) ?? [];
  return rows.map((row) =>
    row
      .map((cell, column) => cell.padEnd(widths[column] ?? 0))
      .join('  ')
      .trimEnd(),
  );
}

/** Formats an RFC 3339 time in the local time zone. */
export const timeOf = (time: string): string => new Date(time).toLocaleTimeString('en-GB');

export const eventLine = ({ firstOccurredAt, message }: BrokerEvent): string =>
  `${timeOf(firstOccurredAt)}  ${message}`;
