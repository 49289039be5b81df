import { shortText } from '@robustmq/stdx/rate-limited-log';

/**
 * Truncates and quotes client-supplied text for an error message, escaping all invisible characters. The message may be
 * shown on a terminal or sent back as a reason string, which clients validate (MQTT5 §1.5.4).
 */
export function quoted(text: string): string {
  return JSON.stringify(shortText(text)).replace(
    /[\p{C}\p{Zl}\p{Zp}]/gu,
    (character) => `\\u{${character.codePointAt(0)?.toString(16)}}`,
  );
}
