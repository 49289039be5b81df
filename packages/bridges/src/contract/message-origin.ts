// The origin of a message: where and when the first RobustMQ cluster accepted it. An MQTT bridge sends it to another
// such cluster in one user property:
//
//   bridge-origin = <cluster>-<shard>.<offset>-<time>     the numbers in base 36, which keeps the property within 50 bytes
//
// A message that is not in the log has nothing between the hyphens. The time tells apart the offsets that a restored
// disk uses again. It is never corrected, however wrong the clock was, because a repeat needs the same time.
//
// Any publisher can set the property, and any client can name a cluster in CONNECT. An origin therefore counts only on
// the topics of `trust_origin`, which access rules protect.

import type { Properties } from '@robustmq/mqtt-broker/client';
import { BRIDGE_ORIGIN, base36, covers, intersectionOf, quoteTopic } from '@robustmq/mqtt-broker/client/internal';
import { BridgeError } from '../errors.js';
import { TopicRoutes } from './topic-routes.js';

const ORIGIN = /^\w{1,32}-([0-9a-z]{1,11}\.[0-9a-z]{1,11})?-([0-9a-z]{1,9})$/;
/** Publishers choose the topics, so the filters that a hint names are limited. */
const HINTED_FILTERS_MAX = 8;
const HINTED_LEVEL_LENGTH_MAX = 128;

export interface Origin {
  /** The value of the property. */
  readonly text: string;
  readonly atMs: number;
  /** Whether it has a log position. Without one, it may equal the origin of another message. */
  readonly isUnique: boolean;
}

/** Returns the text of an origin. `position` is `<shard>-<offset>`, as the local broker states it. */
export function formatOrigin(clusterId: string, position: string | undefined, publishedAtMs: number): string {
  const time = base36(publishedAtMs);
  if (position === undefined) return `${clusterId}--${time}`;
  const hyphen = position.indexOf('-');
  const shard = Number(position.slice(0, hyphen));
  const offset = Number(position.slice(hyphen + 1));
  return `${clusterId}-${base36(shard)}.${base36(offset)}-${time}`;
}

/** Returns undefined for a text that is not an origin. */
export function parseOrigin(text: string): Origin | undefined {
  const match = ORIGIN.exec(text);
  return match === null ? undefined : { text, atMs: Number.parseInt(match[2] ?? '', 36), isUnique: Boolean(match[1]) };
}

/** Returns where and when the first site stored a message, whether or not its topic is trusted. */
export function originPositionOf(
  properties: Properties | undefined,
): { readonly log: string; readonly offset: number; readonly atMs: number } | undefined {
  const text = properties?.userProperties?.findLast(isOriginProperty)?.[1];
  const origin = text === undefined ? undefined : parseOrigin(text);
  if (!origin?.isUnique) return undefined;
  const [log = '', offsetAndTime = ''] = origin.text.split('.');
  return { log, offset: Number.parseInt(offsetAndTime, 36), atMs: origin.atMs };
}

export const isOriginProperty = (property: readonly [string, string]): boolean => property[0] === BRIDGE_ORIGIN;

/** Decides which origins a bridge uses, and remembers the topics on which it has ignored one. */
export class OriginTrust {
  readonly #lines: readonly string[];
  readonly #trusted: TopicRoutes;
  readonly #outFilters: readonly string[];
  readonly #onFirstIgnored: (() => void) | undefined;
  readonly #ignored: string[] = [];

  /** `lines` is the setting `trust_origin`. Errors: INVALID_ROUTE. */
  constructor(lines: readonly string[] = [], outFilters: readonly string[] = [], onFirstIgnored?: () => void) {
    this.#lines = lines;
    this.#trusted = TopicRoutes.of(lines);
    this.#outFilters = outFilters;
    this.#onFirstIgnored = onFirstIgnored;
    if (!this.#trusted.isPlain)
      throw new BridgeError(
        'INVALID_ROUTE',
        'trust_origin lists local topic filters: remove "->" and "$share/" from it',
      );
  }

  /** Returns the origin of a message on a local topic, if it has one and the topic is trusted. */
  originOf(topicName: string, properties: Properties | undefined): Origin | undefined {
    const text = properties?.userProperties?.findLast(isOriginProperty)?.[1];
    return text === undefined || this.#trusted.find(topicName) === undefined ? undefined : parseOrigin(text);
  }

  /** Notes a message that the bridge forwards without its origin. An exclusion in `trust_origin` needs no hint. */
  onIgnored(topicName: string, properties: Properties | undefined): void {
    if (!properties?.userProperties?.some(isOriginProperty) || this.#ignored.length === HINTED_FILTERS_MAX) return;
    if (this.#ignored.some((filter) => covers(filter, topicName)) || this.#trusted.lists(topicName)) return;
    const [level = ''] = topicName.split('/', 1);
    // A dead letter is a message of this site, whatever it quotes.
    if (level === '$refused' || level.length > HINTED_LEVEL_LENGTH_MAX) return;
    const routed = this.#outFilters.find((filter) => covers(filter, topicName));
    this.#ignored.push((routed && intersectionOf(routed, `${level}/#`)) ?? `${level}/#`);
    if (this.#ignored.length === 1) this.#onFirstIgnored?.();
  }

  /** Names the line that would trust the ignored origins too. Undefined if there were none. */
  get hint(): string | undefined {
    if (this.#ignored.length === 0) return undefined;
    const lines = [...this.#lines, ...this.#ignored.map((filter) => quoteTopic(filter))];
    const value = lines.map((line) => JSON.stringify(line)).join(', ');
    return `ignores the ids and times that other sites send: if only their bridges may publish to these topics, set trust_origin = [${value}]`;
  }
}
