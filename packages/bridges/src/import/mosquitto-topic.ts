// A `topic` line of mosquitto.conf as routes. Mosquitto puts a prefix before the pattern on either side; a route has
// the whole filter here, and with `${1}` the whole topic there.

import { quoteTopic } from '@robustmq/mqtt-broker/client';

export interface TopicRoutes {
  readonly out: readonly string[];
  readonly in: readonly string[];
  readonly qos: number;
}

/** Returns the routes of what follows the word `topic`, or why there are none. */
export function routesOf(line: string): TopicRoutes | string {
  const [pattern = '', way = 'out', qos = '0', localPrefix = '', remotePrefix = ''] = wordsOf(line);
  const direction = way.toLowerCase();
  if (direction !== 'out' && direction !== 'in' && direction !== 'both') return `${way} is not out, in or both`;
  if (!/^[012]$/.test(qos)) return `${qos} is no QoS`;
  const [here, there] = [localPrefix + pattern, remotePrefix + pattern];
  if (here === '' || there === '') return 'an empty pattern needs a topic on both sides';
  if ([here, there].some((topic) => topic.includes('${'))) return 'a route cannot name a topic that contains "${"';
  return {
    out: direction === 'in' ? [] : [routeFrom(here, there)],
    in: direction === 'out' ? [] : [routeFrom(there, here)],
    qos: Number(qos),
  };
}

/** Words are separated by blanks. `""` is an empty word, and a pattern with blanks has quotation marks around it. */
function wordsOf(line: string): string[] {
  const words = [...line.matchAll(/"([^"]*)"|\S+/g)].map(([word, quoted]) => quoted ?? word);
  const comment = words.findIndex((word, place) => place > 0 && word.startsWith('#'));
  return comment < 0 ? words : words.slice(0, comment);
}

function routeFrom(filter: string, topic: string): string {
  if (filter === topic) return quoteTopic(filter);
  let wildcards = 0;
  const levels = topic.split('/').map((level) => (level === '+' || level === '#' ? `\${${++wildcards}}` : level));
  return `${quoteTopic(filter)} -> ${quoteTopic(levels.join('/'))}`;
}
