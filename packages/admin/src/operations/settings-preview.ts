// Asks every broker about a change of the stored configuration, and words their answers.

import { clusterChanges, type SharedFile, secretAdvice } from '@robustmq/node-runtime';
import { assessChanges, type Risk } from '@robustmq/node-runtime/internal';
import { describeByNode } from '@robustmq/roles';
import { nodeList } from '@robustmq/stdx/internal/wording';
import type { z } from 'zod';
import { plural } from '../peer-queries/status-descriptions.js';
import { withoutLosses } from './message-deletion.js';
import type { Context } from './operation.js';
import { OperationError, unavailable } from './operation-error.js';
import { CandidateVerdict, checkCandidate, readIfValid } from './settings-candidate.js';
import { type Effects, sumOfEffects } from './settings-effects.js';

/** A broker reads files, and counts messages. */
const TIMEOUT_MS = 30_000;

type File = z.input<typeof checkCandidate.input>['file'];
type Verdict = CandidateVerdict & { readonly node: number };
type Comparison = Pick<Verdict, 'node' | 'changes' | 'assessment'>;
type Assessment = NonNullable<Verdict['assessment']>;

export interface SettingsPreview extends Effects {
  /** The keys of the changed settings. */
  readonly changed: readonly string[];
  /** The secrets that every broker needs for the file. */
  readonly secrets: readonly string[];
  /** The changes that are not harmless, about which a terminal asks. */
  readonly notable: readonly string[];
  /** What a script must confirm too. */
  readonly risks: readonly string[];
}

/**
 * Without a file, it previews a release. A remedy must work although brokers do not respond, so only an apply needs them
 * all. Errors: INVALID_CONFIG, UNAVAILABLE.
 */
export async function previewSettings(
  { file, isRemedy, current }: { file: File; isRemedy: boolean; current: SharedFile | undefined },
  context: Context<'cluster'>,
): Promise<SettingsPreview> {
  let { verdicts, silent } = await askBrokers(file, isRemedy, context);
  const secrets = [...new Set([...(file?.secrets ?? []), ...verdicts.flatMap((one) => one.secrets)])].sort();
  // A broker learns only now which secrets it lacks.
  if (file && verdicts.some((one) => one.secrets.length < secrets.length))
    ({ verdicts, silent } = await askBrokers({ ...file, secrets }, isRemedy, context));
  // Only a broker knows its own file and its secrets. Two stored files can be compared without one.
  const ofFiles = file && compareFiles(current, { ...file, secrets });
  const compared = verdicts.length > 0 || !ofFiles ? verdicts : [ofFiles];
  const differences = describeChanges(compared);
  if (!isRemedy && verdicts.length === 0)
    throw unavailable(
      ['Nothing was changed, because no broker is running that could validate the file.', ...differences].join('\n'),
    );
  const assessments = compared.flatMap(({ assessment }) => assessment ?? []);
  const hasCounted = silent.length === 0 && verdicts.some((one) => one.hasCounted);
  const withheld = verdicts.flatMap(({ node, withheldBridges }) =>
    Object.entries(withheldBridges).map(([name, why]) => ({ node, name, why })),
  );
  const { wouldDelete, warnings = [], incomplete } = sumOfEffects(verdicts.map(({ effects }) => effects));
  const deleted = Object.entries(wouldDelete).filter(([, count]) => count > 0);
  const waived: readonly (string | false)[] = [hasCounted && 'deletesUncounted', isRemedy && 'liftsLimit'];
  const risks = [
    ...assessments.flatMap((one) => one.risks).filter(({ risk }) => !waived.includes(risk)),
    ...verdicts.flatMap(({ stricter }) => stricter.map((key) => ({ risk: 'tightens', key }))),
  ];
  const lost = unique(verdicts.flatMap((one) => one.lostPermissions));
  // Its value is not in the file, so only this shows that a login service would be switched off.
  const dropped = file
    ? (current?.secrets ?? []).filter((key) => key.startsWith('mqtt.') && !secrets.includes(key))
    : [];
  const restarts = describeByNode(
    verdicts.map(({ node, restartRequired }) => [node, restartRequired]),
    'for',
  );
  const lines = [
    ...differences,
    ...(verdicts.length === 0 ? ['No broker is running.'] : []),
    ...unique(assessments.flatMap(({ kept }) => kept)),
    ...unique(verdicts.flatMap(({ closingQueues }) => closingQueues)),
    ...lost,
    ...unique(verdicts.map(({ effects }) => withoutLosses(effects.message))),
    ...(deleted.length > 0 ? [`This would delete ${deleted.map(describeCount).join(', ')}.`] : []),
    ...(restarts.length > 0 ? [`Afterwards, restart ${restarts.join(', and ')}.`] : []),
  ];
  return {
    message: lines.join('\n') || 'No setting changes.',
    wouldDelete,
    ...(incomplete && { incomplete }),
    warnings: [
      ...warnings,
      ...withheld.map(({ node, name, why }) => `Node ${node} cannot run the bridge ${name}: ${why}.`),
      ...silent.map(({ node, reason }) => `Node ${node} did not check it: ${reason}.`),
    ],
    notable: unique(assessments.flatMap(({ notable }) => notable)),
    changed: unique(compared.flatMap(({ changes }) => changes.map(({ key }) => key))),
    secrets,
    risks: [
      ...(deleted.length > 0 ? ['it deletes data'] : []),
      ...(lost.length > 0 ? ['clients lose permissions that they use'] : []),
      ...(verdicts.some(({ removesRules }) => removesRules) ? ['it removes all of mqtt.acl.rules'] : []),
      // A failed `config export > FILE` leaves such a file.
      ...(!isRemedy && file?.text.trim() === '' ? ['the file is empty'] : []),
      ...describeRisks(risks),
      ...(file && !current && verdicts.length === 0 ? ["it replaces the brokers' own files, which are unknown"] : []),
      ...dropped.map((key) => `no running broker has ${key} any more (to keep it, ${secretAdvice(key)})`),
    ],
  };
}

const unique = (texts: readonly string[]): string[] => [...new Set(texts)].filter((text) => text !== '');

function compareFiles(current: SharedFile | undefined, file: SharedFile): Comparison | undefined {
  const [before, after] = [current ?? { name: 'the defaults', text: '' }, file].map(readIfValid);
  if (before === undefined || after === undefined) return undefined;
  return { node: 0, changes: clusterChanges(before, after), assessment: assessChanges(before, after, file.secrets) };
}

const REASONS: Readonly<Record<string, string>> = {
  tightens: 'it lowers or tightens',
  deletes: 'messages may be deleted by',
  deletesUncounted: 'no broker can count the messages that may be deleted by',
  removes: 'it removes',
  changesLogin: 'clients must log in again after a change of',
  isPermanent: 'no rollback can undo',
  movesSecret: 'a secret goes to another host with',
  unprotects: 'it drops a protection in',
  liftsLimit: 'it lifts a limit by omitting',
} satisfies Record<Risk, string>;

function describeRisks(risks: Assessment['risks']): string[] {
  return unique(risks.map(({ risk }) => risk)).map((risk) => {
    const keys = unique(risks.flatMap((one) => (one.risk === risk ? one.key : [])));
    return `${REASONS[risk] ?? 'it replaces'} ${keys.join(', ')}`;
  });
}

async function askBrokers(file: File, isRemedy: boolean, { cluster, caller }: Context<'cluster'>) {
  const request = {
    operation: `${checkCandidate.method} ${checkCandidate.path}`,
    input: { file },
    dryRun: false,
    caller,
  };
  const { answers: all, missing } = await cluster.query('command', request, 'brokers', TIMEOUT_MS);
  const starting = all.filter(({ problem }) => isRemedy && problem?.code === 'UNAVAILABLE');
  const answers = all.filter((one) => !starting.includes(one));
  const silent = [...missing, ...starting.map(({ node }) => ({ node, reason: 'it is not ready' }))];
  const nodesByRefusal = new Map<string, number[]>();
  for (const { node, problem } of answers)
    if (problem) nodesByRefusal.set(problem.detail, [...(nodesByRefusal.get(problem.detail) ?? []), node]);
  const refusals = Array.from(nodesByRefusal, ([why, nodes]) => `${nodeList(nodes, 'Node')}: ${why}`);
  if (refusals.length > 0) throw new OperationError('INVALID_CONFIG', `Nothing was changed.\n${refusals.join('\n')}`);
  if (!isRemedy && silent.length > 0)
    throw unavailable(
      `Nothing was changed, because every broker must validate the file. ${silent.map(({ node, reason }) => `Node ${node} did not: ${reason}.`).join(' ')}`,
      'Stop a broker that does not respond.',
    );
  const verdicts = answers.map(({ node, output }): Verdict => ({ node, ...CandidateVerdict.parse(output) }));
  return { verdicts, silent };
}

const MARKS = { added: '+', removed: '-', changed: '~' } as const;

/** A change that only some brokers see names them. */
function describeChanges(verdicts: readonly Comparison[]): string[] {
  const nodesByLine = new Map<string, number[]>();
  for (const { node, changes } of verdicts)
    for (const { type, key, before, after } of changes) {
      const values = [before, after].filter((value) => value !== undefined).join(' -> ');
      const line = `  ${MARKS[type]} ${key}  ${values}`.trimEnd();
      nodesByLine.set(line, [...(nodesByLine.get(line) ?? []), node]);
    }
  return Array.from(nodesByLine, ([line, nodes]) =>
    nodes.length === verdicts.length ? line : `${line}  (on ${nodeList(nodes)})`,
  );
}

const describeCount = ([kind, count]: readonly [string, number]): string =>
  plural(count, kind.replace(/[A-Z]/g, (letter) => ` ${letter.toLowerCase()}`).replace(/s$/, ''));
