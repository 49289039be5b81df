// Asks every broker about a change of the stored configuration, and words their answers.

import { secretAdvice } from '@robustmq/node-runtime';
import { describeByNode } from '@robustmq/roles';
import type { z } from 'zod';
import { plural } from '../peer-queries/status-descriptions.js';
import type { Context } from './operation.js';
import { OperationError, unavailable } from './operation-error.js';
import { CandidateVerdict, checkCandidate } from './settings-candidate.js';
import { type Effects, sumOfEffects } from './settings-effects.js';

/** A broker reads files, and counts messages. */
const TIMEOUT_MS = 30_000;

type File = z.input<typeof checkCandidate.input>['file'];
type Verdict = CandidateVerdict & { readonly node: number };

export interface SettingsPreview extends Effects {
  /** The keys of the changed settings. */
  readonly changed: readonly string[];
  /** The secrets that every broker needs for the file. */
  readonly secrets: readonly string[];
  /** What the operator must confirm. */
  readonly risks: readonly string[];
}

/**
 * Without a file, it previews a release. A remedy must work although brokers do not respond, so only an apply needs them
 * all. Errors: INVALID_CONFIG, UNAVAILABLE.
 */
export async function previewSettings(
  { file, isRemedy, secretsInUse }: { file: File; isRemedy: boolean; secretsInUse: readonly string[] },
  context: Context<'cluster'>,
): Promise<SettingsPreview> {
  let { verdicts, silent } = await askBrokers(file, isRemedy, context);
  const secrets = [...new Set([...(file?.secrets ?? []), ...verdicts.flatMap((one) => one.secrets)])].sort();
  // A broker learns only now which secrets it lacks.
  if (file && verdicts.some((one) => one.secrets.length < secrets.length))
    ({ verdicts, silent } = await askBrokers({ ...file, secrets }, isRemedy, context));
  const withheld = verdicts.flatMap(({ node, withheldBridges }) =>
    Object.entries(withheldBridges).map(([name, why]) => ({ node, name, why })),
  );
  const { wouldDelete, warnings = [], incomplete } = sumOfEffects(verdicts.map(({ effects }) => effects));
  const unique = (texts: readonly string[]) => [...new Set(texts)].filter((text) => text !== '');
  const deleted = Object.entries(wouldDelete).filter(([, count]) => count > 0);
  const stricter = unique(verdicts.flatMap((one) => one.stricter));
  const lost = unique(verdicts.flatMap((one) => one.lostPermissions));
  // Its value is not in the file, so only this shows that a login service would be switched off.
  const dropped = file ? secretsInUse.filter((key) => key.startsWith('mqtt.') && !secrets.includes(key)) : [];
  const restarts = describeByNode(
    verdicts.map(({ node, restartRequired }) => [node, restartRequired]),
    'for',
  );
  const lines = [
    ...describeChanges(verdicts),
    ...unique(verdicts.flatMap(({ closingQueues }) => closingQueues)),
    ...lost,
    ...unique(verdicts.map(({ effects }) => effects.message.replace(/ ?This would delete.*/s, '').trim())),
    ...(deleted.length > 0 ? [`This would delete ${deleted.map(describeCount).join(', ')}.`] : []),
    ...(restarts.length > 0 ? [`Afterwards, restart ${restarts.join(', and ')}.`] : []),
  ];
  return {
    message: lines.join('\n') || (verdicts.length > 0 ? 'No setting changes.' : 'No broker is running.'),
    wouldDelete,
    ...(incomplete && { incomplete }),
    warnings: [
      ...warnings,
      ...withheld.map(({ node, name, why }) => `Node ${node} cannot run the bridge ${name}: ${why}.`),
      ...silent.map(({ node, reason }) => `Node ${node} did not check it: ${reason}.`),
    ],
    changed: unique(verdicts.flatMap(({ changes }) => changes.map(({ key }) => key))),
    secrets,
    risks: [
      ...(deleted.length > 0 ? ['it deletes data'] : []),
      ...(lost.length > 0 ? ['clients lose permissions that they use'] : []),
      ...(verdicts.some(({ removesRules }) => removesRules) ? ['it removes all of mqtt.acl.rules'] : []),
      // A failed `config export > FILE` leaves such a file.
      ...(!isRemedy && file?.text.trim() === '' ? ['the file is empty'] : []),
      ...(stricter.length > 0 ? [`it lowers or tightens ${stricter.join(', ')}`] : []),
      ...dropped.map((key) => `no running broker has ${key} any more (to keep it, ${secretAdvice(key)})`),
    ],
  };
}

async function askBrokers(file: File, isRemedy: boolean, { cluster, caller }: Context<'cluster'>) {
  const request = {
    operation: `${checkCandidate.method} ${checkCandidate.path}`,
    input: { file },
    dryRun: false,
    caller,
  };
  const { answers, missing: silent } = await cluster.query('command', request, 'brokers', TIMEOUT_MS);
  const nodesByRefusal = new Map<string, number[]>();
  for (const { node, problem } of answers)
    if (problem) nodesByRefusal.set(problem.detail, [...(nodesByRefusal.get(problem.detail) ?? []), node]);
  const refusals = Array.from(nodesByRefusal, ([why, nodes]) => `${nodesText(nodes, 'Node')}: ${why}`);
  if (refusals.length > 0) throw new OperationError('INVALID_CONFIG', `Nothing was changed.\n${refusals.join('\n')}`);
  if (!isRemedy && silent.length > 0)
    throw unavailable(
      `Nothing was changed, because every broker must validate the file. ${silent.map(({ node, reason }) => `Node ${node} did not: ${reason}.`).join(' ')}`,
      'Upgrade a broker of an earlier release, and stop one that does not respond.',
    );
  if (!isRemedy && answers.length === 0)
    throw unavailable('Nothing was changed, because no broker is running that could validate the file.');
  const verdicts = answers.map(({ node, output }): Verdict => ({ node, ...CandidateVerdict.parse(output) }));
  return { verdicts, silent };
}

export const nodesText = (nodes: readonly number[], word = 'node'): string =>
  `${word}${nodes.length === 1 ? '' : 's'} ${nodes.join(', ')}`;

const MARKS = { added: '+', removed: '-', changed: '~' } as const;

/** A change that only some brokers see names them. */
function describeChanges(verdicts: readonly Verdict[]): string[] {
  const nodesByLine = new Map<string, number[]>();
  for (const { node, changes } of verdicts)
    for (const { type, key, before, after } of changes) {
      const values = [before, after].filter((value) => value !== undefined).join(' -> ');
      const line = `  ${MARKS[type]} ${key}  ${values}`.trimEnd();
      nodesByLine.set(line, [...(nodesByLine.get(line) ?? []), node]);
    }
  return Array.from(nodesByLine, ([line, nodes]) =>
    nodes.length === verdicts.length ? line : `${line}  (on ${nodesText(nodes)})`,
  );
}

const describeCount = ([kind, count]: readonly [string, number]): string =>
  plural(count, kind.replace(/[A-Z]/g, (letter) => ` ${letter.toLowerCase()}`).replace(/s$/, ''));
