// Lays out the flow diagram: publishers on the left, topics in the middle, subscribers on the right. The width of a
// band is proportional to its message rate.

import { groupBy } from '../group-by.js';

export type FlowOutcome = 'arrives' | 'waits' | 'lost' | 'nobody';

export interface FlowItem {
  /** Unique in its column. */
  readonly id: string;
  /** The text next to the name, such as a rate. */
  readonly note: string;
  /** Whether the note is more than a rate, although the messages arrive. */
  readonly isNoteLong?: boolean;
  readonly outcome?: FlowOutcome;
  readonly href?: string;
}

export interface FlowBand {
  readonly from: string;
  readonly to: string;
  /** Messages per second. */
  readonly rate: number;
  readonly outcome: FlowOutcome;
}

export interface Flow {
  readonly columns: readonly [readonly FlowItem[], readonly FlowItem[], readonly FlowItem[]];
  /** From the first column to the second, and from the second to the third. */
  readonly bands: readonly [readonly FlowBand[], readonly FlowBand[]];
}

export interface PlacedItem extends FlowItem {
  /** 0, 1 or 2, from the left. */
  readonly column: number;
  readonly x: number;
  readonly y: number;
  readonly height: number;
}

export interface PlacedBand extends FlowBand {
  readonly width: number;
  /** Returns the SVG path of the band's center line, shifted down by `offset` pixels. */
  readonly path: (offset: number) => string;
  /** The end of the band, where the marker for queued or dropped messages is drawn. */
  readonly end: { readonly x: number; readonly y: number };
}

export interface FlowLayout {
  readonly height: number;
  /** Whether the diagram is too narrow for names at the sides. If so, the names are drawn above their bars. */
  readonly isNarrow: boolean;
  /** The x position of each column. */
  readonly x: readonly [number, number, number];
  readonly items: readonly PlacedItem[];
  readonly bands: readonly PlacedBand[];
}

const NARROW_BELOW = 540;
const BAR_WIDTH = 4;
/** The height reserved for a name above its bar. */
export const NAME_HEIGHT = 20;
export const NOTE_HEIGHT = 16;

/** Whether the note is text rather than a rate. Text goes on a second line, which leaves more room for the name. */
export const hasTwoLines = ({ outcome = 'arrives', isNoteLong = false }: FlowItem): boolean =>
  isNoteLong || outcome !== 'arrives';

interface Slot {
  readonly item: FlowItem;
  /** The height of the bar: the total width of the bands on its busier side. */
  readonly height: number;
  /** The height reserved for a name above the bar. */
  readonly above: number;
  readonly room: number;
}

export function layOut(flow: Flow, width: number): FlowLayout {
  const isNarrow = width < NARROW_BELOW;
  const x = columnsIn(width, isNarrow);
  const widthOf = bandWidths(flow, width, isNarrow);
  const columns = flow.columns.map((items, column) =>
    items.map((item): Slot => {
      const height = Math.max(3, ...sidesOf(flow, column, item.id).map((side) => total(side.map(widthOf))));
      const note = hasTwoLines(item) ? NOTE_HEIGHT : 0;
      const above = column === 1 || isNarrow ? NAME_HEIGHT + note : 0;
      const least = note + (column === 1 ? 44 : isNarrow ? 38 : 28);
      return { item, height, above, room: Math.max(height + above + (column === 1 ? 12 : 10), least) };
    }),
  );
  // Only topics have names above their bars. The other columns start lower, so that bands do not cross those names.
  const tops = [0, 1, 2].map((column) => (column === 1 || isNarrow ? 0 : NAME_HEIGHT / 2));
  const height = Math.max(...columns.map((slots, column) => (tops[column] ?? 0) + total(slots.map(roomOf))), 1);
  const items = columns.flatMap((slots, column) =>
    placeColumn(slots, column, x[column] ?? 0, { top: tops[column] ?? 0, height }),
  );
  const bands = ([0, 1] as const).flatMap((gap) => placeBands(flow, gap, { items, x, widthOf }));
  return { height, isNarrow, x, items, bands };
}

function columnsIn(width: number, isNarrow: boolean): [number, number, number] {
  if (isNarrow) return [0, width * 0.47, width - 4];
  const left = clamp(width * 0.17, 140, 190);
  const right = clamp(width * 0.19, 172, 200);
  return [left + 10, left + 10 + (width - left - right - 20) * 0.46, width - right - 14];
}

/** Returns one scale for all bands, such that both the busiest column and the busiest band fit. */
function bandWidths(flow: Flow, width: number, isNarrow: boolean): (band: FlowBand) => number {
  const rates = flow.bands.map((bands) => total(bands.map((band) => band.rate)));
  const busiest = Math.max(...flow.bands.flat().map((band) => band.rate), 1e-9);
  const room = isNarrow ? 120 : clamp(width * 0.17, 190, 300);
  const widest = flow.columns[1].length > 1 ? 78 : 11;
  const scale = Math.min(room / Math.max(...rates, 1e-9), widest / busiest);
  return ({ outcome, rate }) => {
    if (outcome === 'nobody') return 1.5;
    return Math.max(outcome === 'arrives' ? 1.6 : 3, rate * scale);
  };
}

/** Returns the incoming and the outgoing bands of an item. */
function sidesOf(flow: Flow, column: number, id: string): FlowBand[][] {
  const coming = flow.bands[column - 1]?.filter((band) => band.to === id) ?? [];
  const leaving = flow.bands[column]?.filter((band) => band.from === id) ?? [];
  return [coming, leaving];
}

interface Bounds {
  readonly top: number;
  /** The height of the whole diagram. */
  readonly height: number;
}

/** Distributes the items of a column over the full height. */
function placeColumn(slots: readonly Slot[], column: number, x: number, room: Bounds): PlacedItem[] {
  const left = room.height - room.top - total(slots.map(roomOf));
  const spacing = slots.length > 1 ? (left / (slots.length - 1)) * 0.8 : 0;
  let top = room.top + (left - spacing * (slots.length - 1)) / 2;
  return slots.map(({ item, height, above, room: own }) => {
    const y = top + above + (own - above - height) / 2;
    top += own + spacing;
    return { ...item, column, x, y, height };
  });
}

interface Placed {
  readonly items: readonly PlacedItem[];
  readonly x: readonly [number, number, number];
  readonly widthOf: (band: FlowBand) => number;
}

function placeBands(flow: Flow, gap: 0 | 1, { items, x, widthOf }: Placed): PlacedBand[] {
  const bands = flow.bands[gap];
  const left = new Map(items.filter((item) => item.column === gap).map((item) => [item.id, item]));
  const right = new Map(items.filter((item) => item.column === gap + 1).map((item) => [item.id, item]));
  const leaves = stack(bands, widthOf, {
    item: (band) => left.get(band.from),
    sortBy: (band) => right.get(band.to)?.y,
  });
  const comes = stack(bands, widthOf, { item: (band) => right.get(band.to), sortBy: (band) => left.get(band.from)?.y });
  const start = x[gap] + BAR_WIDTH;
  const stop = x[gap + 1] ?? start;
  return bands.map((band) => {
    const y0 = leaves.get(band) ?? 0;
    const y1 = comes.get(band) ?? 0;
    const end = stop - (band.outcome === 'lost' ? 22 : band.outcome === 'waits' ? 26 : 0);
    const middle = (start + stop) / 2;
    const at = (y: number, offset: number): string => (y + offset).toFixed(1);
    return {
      ...band,
      width: widthOf(band),
      path: (offset) =>
        `M${start} ${at(y0, offset)}C${middle} ${at(y0, offset)} ${middle} ${at(y1, offset)} ${end} ${at(y1, offset)}`,
      end: { x: stop, y: y1 },
    };
  });
}

/**
 * Stacks the bands at each item. To minimize crossings, they are sorted by the position of the item at their other end.
 */
function stack(
  bands: readonly FlowBand[],
  widthOf: (band: FlowBand) => number,
  by: { item: (band: FlowBand) => PlacedItem | undefined; sortBy: (band: FlowBand) => number | undefined },
): Map<FlowBand, number> {
  const middles = new Map<FlowBand, number>();
  for (const [item, mine] of groupBy(bands, by.item)) {
    if (!item) continue;
    const sorted = mine.toSorted((one, other) => (by.sortBy(one) ?? 0) - (by.sortBy(other) ?? 0));
    let y = item.y + (item.height - total(mine.map(widthOf))) / 2;
    for (const band of sorted) {
      middles.set(band, y + widthOf(band) / 2);
      y += widthOf(band);
    }
  }
  return middles;
}

const roomOf = ({ room }: Slot): number => room;
const total = (values: readonly number[]): number => values.reduce((sum, value) => sum + value, 0);
const clamp = (value: number, least: number, most: number): number => Math.max(least, Math.min(most, value));
