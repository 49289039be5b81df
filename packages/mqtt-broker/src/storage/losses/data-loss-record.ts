// Records of the data losses that a broker has found. They are stored in the metadata until an operator confirms them.
//
//   mqtt/<tenant>/losses/messages/<shard>:<first offset>   {"to":1234,"atMs":1764000000000,"confirmedAtMs":…}
//   mqtt/<tenant>/losses/sessions/<client id>              {"why":"…","atMs":…,"record":"<base64>"}
//   mqtt/<tenant>/losses/metadata                          {"why":"…","atMs":…}
//
// A confirmed message range stays stored, so that later readers do not report it again. A confirmed session loss is
// deleted, including its record.

export type Loss =
  | {
      readonly kind: 'messages';
      readonly shard: string;
      /** The first lost offset. `to` is exclusive. */
      readonly from: number;
      readonly to: number;
      readonly atMs: number;
      /** Absent if the cause is damaged records. */
      readonly why?: string | undefined;
      readonly confirmedAtMs?: number | undefined;
    }
  | { readonly kind: 'session'; readonly clientId: string; readonly why: string; readonly atMs: number }
  | { readonly kind: 'metadata'; readonly why: string; readonly atMs: number };

export const lossesPrefix = (tenant: string): string => `mqtt/${tenant}/losses/`;

const MESSAGES = 'messages/';
const SESSIONS = 'sessions/';
const METADATA = 'metadata';

export function lossKey(loss: Loss): string {
  if (loss.kind === 'metadata') return METADATA;
  return loss.kind === 'session' ? SESSIONS + loss.clientId : `${MESSAGES}${loss.shard}:${loss.from}`;
}

export function encodeMessagesLoss({ to, atMs, why, confirmedAtMs }: Extract<Loss, { kind: 'messages' }>): Buffer {
  return Buffer.from(JSON.stringify({ to, atMs, why, confirmedAtMs }));
}

export function encodeSessionLoss(why: string, atMs: number, record: Buffer): Buffer {
  return Buffer.from(JSON.stringify({ why, atMs, record: record.toString('base64') }));
}

/**
 * Decodes a loss. `key` excludes the prefix. Returns undefined for an unknown format, such as that of a later version.
 */
export function decodeLoss(key: string, value: Buffer): Loss | undefined {
  try {
    const fields: unknown = JSON.parse(value.toString());
    if (typeof fields !== 'object' || fields === null || !('atMs' in fields)) return undefined;
    const atMs = Number(fields.atMs);
    const why = 'why' in fields ? String(fields.why) : undefined;
    if (key === METADATA) return { kind: 'metadata', why: why ?? '', atMs };
    if (key.startsWith(SESSIONS))
      return { kind: 'session', clientId: key.slice(SESSIONS.length), why: why ?? '', atMs };
    const [, shard, from] = /^messages\/(.+):(\d+)$/.exec(key) ?? [];
    if (shard === undefined || !('to' in fields)) return undefined;
    const confirmedAtMs = 'confirmedAtMs' in fields ? Number(fields.confirmedAtMs) : undefined;
    return { kind: 'messages', shard, from: Number(from), to: Number(fields.to), atMs, why, confirmedAtMs };
  } catch {
    return undefined;
  }
}

export function isConfirmed(loss: Loss): boolean {
  return loss.kind === 'messages' && loss.confirmedAtMs !== undefined;
}
