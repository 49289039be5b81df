import { shortText } from '@robustmq/stdx/limited-log';

/**
 * Text of a client for a message: bounded, in quotes, and with every invisible character escaped. The message may be
 * shown on a terminal, and sent back as a reason string, which clients check like any other (MQTT5 §1.5.4).
 */
export function quoted(text: string): string {
  return JSON.stringify(shortText(text)).replace(
    /[\p{C}\p{Zl}\p{Zp}]/gu,
    (character) => `\\u{${character.codePointAt(0)?.toString(16)}}`,
  );
}
