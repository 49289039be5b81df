// Which topics a bridge passes on, and under what names.
//
//   sensors/#                       as they are
//   sensors/+/temp -> plant7/${1}   under another name; `${1}` is what the first wildcard stands for
//   -sensors/debug/#                not these
//   $share/plant/orders/#           only in `in`: by a shared subscription at the other side
//   #"living room/temp"             a quoted topic, which may contain spaces and any sign
//
// The first line whose filter covers the topic decides. What no line covers stays.

import {
  capturesOf,
  covers,
  type EntrySyntax,
  fillTemplate,
  parseTopicTemplate,
  readEntry,
  type TopicTemplate,
  type Warn,
  warnOfShadowed,
} from '@robustmq/mqtt-broker/client';
import { BridgeError } from '../errors.js';

/** A line costs every message a look. */
export const ROUTES_MAX = 256;
/** Topics whose routes are remembered: most messages belong to few topics. */
const REMEMBERED_MAX = 1024;

const SHARE = /^\$share\/[^/+#]+\//;

/** The filter without `$share/<group>/`. */
export const unshared = (filter: string): string => filter.replace(SHARE, '');

interface Route {
  readonly filter: string;
  /** The filter with its `$share/<group>/`, where it has one. */
  readonly shared?: string | undefined;
  /** As it was written, with its placeholders. */
  readonly name: string;
  /** Undefined for topics that are left out. */
  readonly template: TopicTemplate | 'as it is' | undefined;
}

export interface Routed {
  /** The name of the topic at the other side. */
  readonly topic: string;
  /** What the wildcards of the filter stand for; undefined for a `#` that stands for no level. */
  readonly wildcards: readonly (string | undefined)[];
}

/** Why a message is refused for which isNameless() holds. */
export const NAMELESS = 'its route makes no valid topic name of it';
const NO_ROUTE = 'out has no route for its topic';

export class Routes {
  readonly #routes: readonly Route[];
  readonly #remembered = new Map<string, Routed | undefined>();

  private constructor(routes: readonly Route[]) {
    this.#routes = routes;
  }

  /** `warn` receives routes that are ambiguous or never apply. Errors: INVALID_ROUTE, with the line and the cause. */
  static of(lines: readonly string[], warn?: Warn): Routes {
    if (lines.length > ROUTES_MAX)
      throw new BridgeError('INVALID_ROUTE', `${lines.length} routes: a bridge has at most ${ROUTES_MAX}`);
    const routes = lines.map((line) => {
      const route = readEntry(line, ROUTE, warn);
      if (typeof route === 'string') throw new BridgeError('INVALID_ROUTE', route);
      return { ...route, line };
    });
    warnOfShadowed(ROUTE.name, routes, warn);
    return new Routes(routes);
  }

  /** What to subscribe to. A filter that another one covers is left out: its messages would come twice. */
  get filters(): readonly string[] {
    const filters = this.#routes.flatMap(({ filter, shared = filter, template }) =>
      template === undefined ? [] : [shared],
    );
    const different = [...new Set(filters)];
    return different.filter((one) => !different.some((other) => other !== one && covers(other, unshared(one))));
  }

  /** These routes, then `others`, then the topics of `filters` under their own names. */
  followedBy(others: Routes, filters: readonly string[]): Routes {
    const unchanged = filters.map((filter) => ({ filter, name: filter, template: 'as it is' }) as const);
    return new Routes([...this.#routes, ...others.#routes, ...unchanged]);
  }

  /** What topics are called at the other side, as the lines say it: with placeholders, or as a filter. */
  get names(): readonly string[] {
    return this.#routes.flatMap(({ name, template }) => (template === undefined ? [] : [name]));
  }

  /** Undefined for a topic that stays. */
  find(topic: string): Routed | undefined {
    const known = this.#remembered.get(topic);
    if (known !== undefined || this.#remembered.has(topic)) return known;
    const found = this.#look(topic);
    if (this.#remembered.size >= REMEMBERED_MAX) this.#remembered.clear();
    this.#remembered.set(topic, found);
    return found;
  }

  /** Whether the route of the topic makes no name of it, as `bar/# -> ${1}` of `bar`. */
  isNameless(topic: string): boolean {
    return this.#routeOf(topic)?.template !== undefined && this.find(topic) === undefined;
  }

  /**
   * Why an outgoing message for which find() has no result becomes a dead letter. Undefined for one that is discarded:
   * it is excluded, or has QoS 0 and no route.
   */
  whyRefused({ topicName, qos }: { readonly topicName: string; readonly qos: number }): string | undefined {
    if (this.isNameless(topicName)) return NAMELESS;
    return qos > 0 && this.#routeOf(topicName) === undefined ? NO_ROUTE : undefined;
  }

  #routeOf(topic: string): Route | undefined {
    return this.#routes.find(({ filter }) => covers(filter, topic));
  }

  #look(topic: string): Routed | undefined {
    const route = this.#routeOf(topic);
    if (route?.template === undefined) return undefined;
    const wildcards = capturesOf(route.filter, topic);
    if (route.template === 'as it is') return { topic, wildcards };
    const renamed = fillTemplate(route.template, wildcards, () => undefined);
    return renamed === undefined ? undefined : { topic: renamed, wildcards };
  }
}

const ROUTE: EntrySyntax<Route> = {
  name: 'route',
  parse(tokens) {
    const isExcluded = tokens.sign('-');
    const renamed = tokens.filterBeforeArrow();
    if (isExcluded && renamed !== undefined) return 'what is left out gets no other name: write "-" and a topic filter';
    const written = renamed ?? tokens.filter();
    const filter = isExcluded ? written : unshared(written);
    const name = renamed === undefined ? filter : tokens.template();
    // a filter alone is checked as well
    const template = parseTopicTemplate(filter, renamed === undefined ? 'x' : name, []);
    if (typeof template === 'string') return template;
    if (isExcluded) return { filter, name, template: undefined };
    return {
      filter,
      name,
      shared: filter === written ? undefined : written,
      template: renamed === undefined ? 'as it is' : template,
    };
  },
};
