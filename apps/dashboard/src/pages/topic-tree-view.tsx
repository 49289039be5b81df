import type { JSX } from 'preact';
import { useLayoutEffect, useRef } from 'preact/hooks';
import { closest } from '../components/closest-ancestor.js';
import { Sparkline } from '../components/sparkline.js';
import { Name } from '../components/truncated-name.js';
import { isTouchScreen, scrollToRow, useVirtualList } from '../components/use-virtual-list.js';
import type { TopicSummary } from '../data/api-types.js';
import { summaryOf } from '../data/payload-field-ranking.js';
import type { Field } from '../data/payload-fields.js';
import { navigate } from '../data/router.js';
import { type Line, type MoreLine, parentOf, type TopicTree } from '../data/topic-tree.js';
import { bytes, formatCompact, formatInteger, plural } from '../format.js';

const ROW = isTouchScreen ? 40 : 28;
const PAGE = 15;

interface TopicTreeViewProps {
  readonly tree: TopicTree;
  readonly lines: readonly (Line | MoreLine)[];
  readonly open: ReadonlySet<string>;
  readonly chosen: string | undefined;
  readonly onOpen: (path: string, isOpen: boolean) => void;
}

/** The topic tree as a virtualized list. Arrow keys navigate and expand, and Enter selects. */
export function TopicTreeView({ tree, lines, open, chosen, onOpen }: TopicTreeViewProps): JSX.Element {
  const box = useRef<HTMLDivElement>(null);
  const { from, to, focus: focusRow } = useVirtualList(box, lines.length, ROW);
  const focused = useRef<string>(undefined);
  const indexOf = (path: string | undefined): number =>
    lines.findIndex((line) => 'row' in line && line.row.topic === path);
  const tabbed = Math.max(0, indexOf(focused.current ?? chosen));
  // Scroll to the selected topic once, not on every message.
  useLayoutEffect(() => {
    const index = indexOf(chosen);
    if (index >= 0 && box.current) scrollToRow(box.current, index, ROW);
  }, [chosen]);
  const focus = (index: number): void => {
    const line = lines[Math.max(0, Math.min(lines.length - 1, index))];
    if (!line || !('row' in line)) return;
    focused.current = line.row.topic;
    focusRow(lines.indexOf(line), `[data-line="${lines.indexOf(line)}"]`);
  };
  // Moves to the first child, if it has arrived. The server sends children shortly after a branch is expanded.
  const enter = (path: string, index: number): void => {
    const below = lines[index + 1];
    if (below && 'row' in below && parentOf(below.row.topic) === path) focus(index + 1);
  };
  const press = (event: KeyboardEvent, line: Line, index: number): void => {
    const { topic: path, hasSubtopics: isBranch } = line.row;
    const isOpen = open.has(path);
    const steps: Readonly<Record<string, () => void>> = {
      ArrowDown: () => focus(index + 1),
      ArrowUp: () => focus(index - 1),
      PageDown: () => focus(index + PAGE),
      PageUp: () => focus(index - PAGE),
      Home: () => focus(0),
      End: () => focus(lines.length - 1),
      ArrowRight: () => (isBranch && !isOpen ? onOpen(path, true) : enter(path, index)),
      ArrowLeft: () => (isBranch && isOpen ? onOpen(path, false) : focus(indexOf(parentOf(path)))),
      Enter: () => navigate('topics', { name: path }),
      ' ': () => navigate('topics', { name: path }),
    };
    const step = steps[event.key];
    if (!step || event.ctrlKey || event.metaKey || event.altKey) return;
    event.preventDefault();
    step();
  };
  return (
    <div class="scroll" ref={box}>
      <div class="tree" role="tree" aria-label="Topics" style={{ paddingTop: `${from * ROW}px` }}>
        {lines
          .slice(from, to)
          .map((line, offset) =>
            'row' in line ? (
              <Leaf
                key={line.row.topic}
                line={line}
                index={from + offset}
                tree={tree}
                isOpen={open.has(line.row.topic)}
                isChosen={line.row.topic === chosen}
                isTabbed={from + offset === tabbed}
                onOpen={onOpen}
                onPress={press}
              />
            ) : (
              <More key={`more below ${line.branch}`} line={line} />
            ),
          )}
        <div style={{ height: `${(lines.length - to) * ROW}px` }} />
      </div>
    </div>
  );
}

interface LeafProps {
  readonly line: Line;
  readonly index: number;
  readonly tree: TopicTree;
  readonly isOpen: boolean;
  readonly isChosen: boolean;
  readonly isTabbed: boolean;
  readonly onOpen: (path: string, isOpen: boolean) => void;
  readonly onPress: (event: KeyboardEvent, line: Line, index: number) => void;
}

function Leaf({ line, index, tree, isOpen, isChosen, isTabbed, onOpen, onPress }: LeafProps): JSX.Element {
  const { row, name, level } = line;
  const fields = tree.fields(row);
  const isNumber = !row.hasSubtopics && fields[0]?.path === '' && fields[0].value !== undefined;
  const value = summarize(row, fields);
  const click = (event: MouseEvent): void => {
    const isArrow = closest(event, 'i') !== null;
    const isToggled = row.hasSubtopics && (isArrow || isChosen);
    if (row.hasSubtopics) onOpen(row.topic, isToggled ? !isOpen : true);
    if (!isToggled) navigate('topics', { name: row.topic });
  };
  return (
    <div
      class="leaf"
      role="treeitem"
      data-line={index}
      tabIndex={isTabbed ? 0 : -1}
      aria-level={level}
      aria-selected={isChosen}
      aria-expanded={row.hasSubtopics ? isOpen : undefined}
      onClick={click}
      onKeyDown={(event) => onPress(event, line, index)}
    >
      <span class="n" style={{ paddingLeft: `${indentOf(level)}px` }}>
        {level > INDENTED_MAX && <small title={`Level ${level}`}>{level}</small>}
        <i class={row.hasSubtopics ? '' : 'none'} />
        <Name text={name === '' ? '(no name)' : name} />
      </span>
      {isNumber && <Sparkline values={tree.readings(row.topic).map((reading) => reading.value)} />}
      {row.hasSubtopics && !row.lastPayload ? (
        <span class="v dim">{plural(row.estimatedSubtreeTopicCount, 'topic')}</span>
      ) : row.lastMessageIsNoLongerRetained ? (
        <span class="v dim">not retained</span>
      ) : (
        // The key recreates the element for each message, which restarts the highlight animation.
        <span class="v new" key={row.lastPublishedAt} title={value}>
          {value}
        </span>
      )}
      <span class="rt">{formatCompact(row.subtreeMessagesPerSecond)}</span>
    </div>
  );
}

/** Deeper levels show a level number, because more indentation would push the names out of their column. */
const INDENTED_MAX = 6;
const indentOf = (level: number): number => (Math.min(level, INDENTED_MAX) - 1) * 16;

/** Returns a short summary of a payload. */
function summarize({ topic: path, lastPayload: value }: TopicSummary, fields: readonly Field[]): string {
  if (!value) return '';
  if (fields.some((field) => field.path !== '')) return summaryOf(path, fields);
  return value.encoding !== 'utf8' || (value.truncated && /^\s*[[{]/.test(value.data))
    ? bytes(value.sizeBytes)
    : value.data;
}

function More({ line }: { line: MoreLine }): JSX.Element {
  return (
    <div class="leaf more">
      <span class="n dim" style={{ paddingLeft: `${indentOf(line.level) + 20}px` }}>
        and {formatInteger(line.more)} more: search for a name
      </span>
    </div>
  );
}
