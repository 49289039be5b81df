import { expect, it } from '@jest/globals';
import { type AdoptionEffect, type AdoptionEvent, type AdoptionState, decide } from './adoption-state.js';

const NEW = { inherits: true, isEstablished: false };
const ESTABLISHED = { inherits: false, isEstablished: true };
const source = { name: 'revision 2', revision: 2, text: '' };
const message = 'this broker could not adopt revision 2: no file';

const unread = { phase: 'unread' } as const;
const blocked = { phase: 'blocked', history: NEW, obstacle: 'no rules' } as const;
const standby = { phase: 'standby', history: NEW } as const;
const starting = { phase: 'starting', history: NEW } as const;
const inheriting = { phase: 'serving', history: { inherits: true, isEstablished: true } } as const;
const serving = { phase: 'serving', history: ESTABLISHED } as const;
const failed = { ...serving, failure: { message } };
const partlyAdopted = { ...serving, failure: { message, rulesOf: { source } } };

const refusal = { obstacle: 'no rules' };
const own = { source: undefined };
const giveUp = { kind: 'giveUpClaim', message: 'no rules' } as const;
const adoptionFailed = { kind: 'adoptionFailed', source, reason: 'no file' } as const;
const adopt = { kind: 'adopt', source } as const;
const adoptRules = { kind: 'adoptRules', source } as const;

it.each<[string, AdoptionState, AdoptionEvent, AdoptionState, AdoptionEffect[]]>([
  ['a usable source', unread, { kind: 'prepared', history: NEW, wanted: own }, standby, []],
  ['an unusable source', unread, { kind: 'prepared', history: NEW, wanted: own, unusable: 'no rules' }, blocked, []],
  ['a refused broker is new again', inheriting, { ...inheriting, kind: 'prepared', wanted: refusal }, blocked, []],
  ['a new start forgets a failure', failed, { ...standby, kind: 'prepared', wanted: own }, standby, []],
  ['nothing happens before the first reading', unread, { kind: 'stopped' }, unread, []],
  ['a blocked broker gives up its claim', blocked, { kind: 'claimed' }, blocked, [giveUp]],
  ['a claim', standby, { kind: 'claimed' }, starting, []],
  ['the first clients', starting, { kind: 'serving' }, inheriting, [{ kind: 'readSource' }]],
  ['a stop', serving, { kind: 'stopped' }, { ...serving, phase: 'standby' }, []],
  ['a file of its own', inheriting, { kind: 'gotOwnSettings' }, serving, []],
  ['a new obstacle', inheriting, { kind: 'sourceRead', wanted: refusal, inUse: undefined }, inheriting, [giveUp]],
  ['a new revision', serving, { kind: 'sourceRead', wanted: { source }, inUse: undefined }, serving, [adopt]],
  ['a rollback to what is in use', failed, { kind: 'sourceRead', wanted: { source }, inUse: source }, serving, []],
  [
    'a rollback of adopted rules',
    partlyAdopted,
    { kind: 'sourceRead', wanted: { source }, inUse: source },
    partlyAdopted,
    [adopt],
  ],
  [
    'nothing to inherit',
    inheriting,
    { kind: 'sourceRead', wanted: own, inUse: undefined },
    serving,
    [{ kind: 'announceOwnSource' }],
  ],
  ['nothing to inherit yet', standby, { kind: 'sourceRead', wanted: own, inUse: undefined }, standby, []],
  ['a failed adoption', serving, adoptionFailed, failed, [{ kind: 'logError', message }, adoptRules]],
  ['a failure is logged once', failed, adoptionFailed, failed, [adoptRules]],
  ['the rules are adopted once', partlyAdopted, adoptionFailed, partlyAdopted, []],
  ['adopted rules', failed, { kind: 'rulesAdopted', source }, partlyAdopted, []],
  [
    'refused rules',
    failed,
    { kind: 'rulesRefused' },
    failed,
    [{ kind: 'giveUpClaim', message: `${message}. Its clients are disconnected` }],
  ],
  ['a successful retry', partlyAdopted, { kind: 'adopted' }, serving, []],
])('%s', (_, before, event, state, effects) => {
  expect(decide(before, event)).toEqual({ state, effects });
});
