import type { JSX } from 'preact';
import { useMemo, useState } from 'preact/hooks';
import {
  type Flow,
  type FlowLayout,
  hasTwoLines,
  layOut,
  NAME_HEIGHT,
  NOTE_HEIGHT,
  type PlacedBand,
  type PlacedItem,
} from '../charts/flow-layout.js';
import { formatCompact, truncateMiddle } from '../format.js';
import { useSize } from './use-element-size.js';

const OUTCOME_LABELS = { arrives: 'delivered', waits: 'queued', lost: 'dropped', nobody: 'no subscribers' };
/** CSS class names. */
const CLASSES = { arrives: '', waits: 'wait', lost: 'lost', nobody: 'ghost' };

export function FlowLegend(): JSX.Element {
  return (
    <p class="key">
      <span>delivered</span>
      <span class="wait">queued</span>
      <span class="lost">dropped</span>
    </p>
  );
}

/** Shows publishers, topics and subscribers as a diagram, with an equivalent table below it. */
export function FlowDiagram({ flow, label }: { flow: Flow; label: string }): JSX.Element {
  const [ref, { width }] = useSize<HTMLDivElement>();
  const layout = useMemo(() => (width > 0 ? layOut(flow, width) : undefined), [flow, width]);
  const [highlighted, highlight] = useState<PlacedItem>();
  return (
    <>
      <div
        class={`flow${layout?.isNarrow ? ' thin' : ''}${highlighted ? ' look' : ''}`}
        ref={ref}
        style={{ height: `${layout?.height ?? 190}px` }}
      >
        {layout && (
          <>
            <svg aria-hidden="true">
              {layout.bands.map((band, index) => (
                <Band
                  key={`${band.from}\n${band.to}`}
                  band={band}
                  index={index}
                  isHighlighted={touches(band, highlighted)}
                />
              ))}
              {layout.items.map((item) => (
                <rect
                  class="bar"
                  key={`${item.column}${item.id}`}
                  x={item.x}
                  y={item.y}
                  width="4"
                  height={item.height}
                />
              ))}
            </svg>
            {layout.items.map((item) => (
              <ItemName
                key={`${item.column}${item.id}`}
                item={item}
                layout={layout}
                width={width}
                onHighlight={highlight}
              />
            ))}
          </>
        )}
      </div>
      <AsTable flow={flow} label={label} />
    </>
  );
}

const touches = (band: PlacedBand, item: PlacedItem | undefined): boolean =>
  item !== undefined && (band.from === item.id || band.to === item.id);

function Band({
  band,
  index,
  isHighlighted,
}: {
  band: PlacedBand;
  index: number;
  isHighlighted: boolean;
}): JSX.Element {
  const kind = CLASSES[band.outcome];
  const { x, y } = band.end;
  return (
    <>
      <path
        class={`band ${kind}${isHighlighted ? ' hit' : ''}`}
        d={band.path(0)}
        stroke-width={band.width.toFixed(1)}
      />
      {band.outcome !== 'nobody' && <Dots band={band} index={index} isHighlighted={isHighlighted} />}
      {band.outcome === 'lost' && <path class="lost" stroke-width="2" d={`M${x - 17} ${y - 4}l8 8m0-8l-8 8`} />}
      {band.outcome === 'waits' &&
        [0, 1, 2, 3, 4].map((bar) => (
          <rect class="pile" key={bar} x={x - 23 + bar * 4} y={y - 5} width="2.4" height="10" />
        ))}
    </>
  );
}

/** Animated dots along a band. Their density grows with the rate, and their speed is constant. */
function Dots({
  band,
  index,
  isHighlighted,
}: {
  band: PlacedBand;
  index: number;
  isHighlighted: boolean;
}): JSX.Element {
  const lanes = Math.max(1, Math.min(5, Math.round(band.width / 9)));
  const gap = Math.max(26, Math.min(90, 150 / Math.sqrt(band.rate + 1)));
  return (
    <>
      {Array.from({ length: lanes }, (_, lane) => {
        const gaps = [0, 1, 2, 3, 4].map((step) => Math.round(gap * (0.35 + 1.3 * scatter(index * 9 + lane, step))));
        const length = gaps.reduce((sum, part) => sum + part, 0);
        const from = Math.round(scatter(lane, index) * length);
        const style = { '--to': `${from - length}px`, animationDuration: `${(length / 40).toFixed(2)}s` };
        return (
          <path
            class={`dots ${CLASSES[band.outcome]}${isHighlighted ? ' hit' : ''}`}
            key={lane}
            d={band.path(((lane - (lanes - 1) / 2) * band.width) / lanes)}
            stroke-dasharray={gaps.map((part) => `0 ${part}`).join(' ')}
            stroke-dashoffset={from}
            style={style}
          />
        );
      })}
    </>
  );
}

/** Hashes two numbers to a value from 0 to 1, so that the dots keep their positions when the diagram is redrawn. */
function scatter(one: number, other: number): number {
  let mixed = Math.imul(one ^ Math.imul(other + 1, 0x9e3779b1), 0x85ebca6b);
  mixed = Math.imul(mixed ^ (mixed >>> 13), 0xc2b2ae35);
  return ((mixed ^ (mixed >>> 16)) >>> 0) / 2 ** 32;
}

interface ItemNameProps {
  readonly item: PlacedItem;
  readonly layout: FlowLayout;
  readonly width: number;
  readonly onHighlight: (item: PlacedItem | undefined) => void;
}

/** Slightly above the average character width, in pixels. CSS truncates any remaining overflow. */
const CHARACTER_WIDTH = 7.2;

function ItemName({ item, layout, width, onHighlight }: ItemNameProps): JSX.Element {
  const side = `${['l', 'm', 'r'][item.column]}${hasTwoLines(item) ? ' two-lines' : ''}`;
  const style = nameBox(item, layout, width);
  const isBeside = !hasTwoLines(item) && (!layout.isNarrow || item.column === 2);
  const room = Number.parseFloat(style['width'] ?? '0') / CHARACTER_WIDTH - (isBeside ? item.note.length : 0);
  const content = (
    <>
      <bdi title={item.id}>{item.href ? truncateMiddle(item.id, room) : item.id}</bdi>{' '}
      <small class={CLASSES[item.outcome ?? 'arrives']}>{item.note}</small>
    </>
  );
  if (!item.href) {
    return (
      <span class={`who ${side}`} style={style}>
        {content}
      </span>
    );
  }
  const hoverHandlers = { onPointerEnter: () => onHighlight(item), onPointerLeave: () => onHighlight(undefined) };
  return (
    <a
      class={side}
      href={item.href}
      style={style}
      {...hoverHandlers}
      onFocus={() => onHighlight(item)}
      onBlur={() => onHighlight(undefined)}
    >
      {content}
    </a>
  );
}

function nameBox(item: PlacedItem, { isNarrow, x, items }: FlowLayout, width: number): Record<string, string> {
  const note = hasTwoLines(item) ? NOTE_HEIGHT : 0;
  const top = item.column === 1 || isNarrow ? item.y - 23 - note : item.y + (item.height - note) / 2 - 12;
  const box = (sides: Record<string, number>): Record<string, string> =>
    Object.fromEntries(Object.entries({ top: Math.round(top), ...sides }).map(([side, size]) => [side, `${size}px`]));
  // In a narrow diagram, a publisher and a topic on the same line share the space between their columns.
  const isShared = items.some(({ column, y }) => column === 1 - item.column && Math.abs(y - item.y) < NAME_HEIGHT);
  const part = item.column === 1 ? 0.56 : 0.44;
  const narrow = isShared ? part * (x[1] - 6) : width / 3 - 6;
  if (item.column === 1) {
    const room = isNarrow ? narrow : Math.min(220, x[1] - x[0]);
    return box({ left: x[1] + 4 - room, width: room });
  }
  if (item.column === 0) return box({ left: 0, width: isNarrow ? narrow : x[0] - 10 });
  return isNarrow ? box({ right: 0, width: width - x[1] - 14 }) : box({ left: x[2] + 14, width: width - x[2] - 14 });
}

function AsTable({ flow, label }: { flow: Flow; label: string }): JSX.Element {
  const bands = flow.bands.flat().filter((band) => band.outcome !== 'nobody');
  return (
    <details class="astable">
      <summary>Show as table</summary>
      <table>
        <caption class="unseen">{label}</caption>
        <thead>
          <tr>
            <th scope="col">From</th>
            <th scope="col">To</th>
            <th scope="col" class="num">
              Messages per second
            </th>
            <th scope="col">State</th>
          </tr>
        </thead>
        <tbody>
          {bands.map((band) => (
            <tr key={`${band.from}\n${band.to}`}>
              <td>
                <bdi>{band.from}</bdi>
              </td>
              <td>
                <bdi>{band.to}</bdi>
              </td>
              <td class="num">{formatCompact(band.rate)}</td>
              <td>{OUTCOME_LABELS[band.outcome]}</td>
            </tr>
          ))}
        </tbody>
      </table>
    </details>
  );
}
