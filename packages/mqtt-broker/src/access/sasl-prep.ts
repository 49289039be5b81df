// SASLprep (RFC 4013), which normalizes user names and passwords that look identical to the user. Uses the Unicode
// version of Node.js instead of Unicode 3.2.

/** Mapped to a space (RFC 3454 C.1.2). */
const OTHER_SPACES = /[\u00A0\u1680\u2000-\u200B\u202F\u205F\u3000]/gu;
/**
 * Mapped to nothing (RFC 3454 B.1). Written as alternatives because variation selectors combine with the preceding
 * character.
 */
const NOTHING = /\u00AD|\u034F|\u1806|[\u180B-\u180D]|\u200C|\u200D|\u2060|[\uFE00-\uFE0F]|\uFEFF/gu;
/** Prohibited (RFC 3454 C.2 to C.9): control, private-use, non-character, surrogate and formatting code points. */
const PROHIBITED =
  /[\p{Cc}\p{Co}\p{Cs}\p{Noncharacter_Code_Point}\u200E\u200F\u2028-\u202E\u206A-\u206F\uFFF9-\uFFFD]|\u0340|\u0341|[\u{E0001}\u{E0020}-\u{E007F}]/u;
/**
 * Matches more combining marks on one character than any language needs (UAX #15, Stream-Safe Text Format). normalize()
 * takes quadratic time to sort such marks. The two halfwidth characters are included because they normalize to marks.
 */
const TOO_MANY_MARKS = /[\p{M}\uFF9E\uFF9F]{31}/u;

/**
 * Returns the prepared text, or undefined if it is prohibited or empty. Unlike RFC 3454 (section 6), this accepts
 * mixed-direction text, because real names and passwords contain it and it cannot cause mistaken identity.
 */
export function saslPrep(text: string): string | undefined {
  const mapped = text.replace(OTHER_SPACES, ' ').replace(NOTHING, '');
  if (TOO_MANY_MARKS.test(mapped)) return undefined;
  const prepared = mapped.normalize('NFKC');
  const isProhibited = PROHIBITED.test(prepared) || TOO_MANY_MARKS.test(prepared); // a mark may expand to two
  return prepared === '' || isProhibited ? undefined : prepared;
}
