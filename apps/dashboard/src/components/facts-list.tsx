import type { ComponentChildren, JSX } from 'preact';

/** A list of names and values. A row without a value is omitted. */
export function Facts({ rows }: { rows: readonly (readonly [string, ComponentChildren])[] }): JSX.Element {
  return (
    <dl class="facts">
      {rows.map(([name, value], index) =>
        value ? (
          <div key={`${index} ${name}`}>
            <dt>{name}</dt>
            <dd>
              <bdi>{value}</bdi>
            </dd>
          </div>
        ) : null,
      )}
    </dl>
  );
}
