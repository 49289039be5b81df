// Implements Maintenance.Alarm. The only alarm is NOSPACE, raised by a member that is low on disk space. The alarm is
// not replicated, because a full disk may not accept the write. Instead, the member reports it in every heartbeat
// response. The alarm clears automatically once space is freed.

import type { Metadata } from '@grpc/grpc-js';
import { fromRpcFailure } from '../client/rpc-status.js';
import { MetaError } from '../errors.js';
import {
  type AlarmMember,
  type AlarmRequest,
  AlarmRequest_AlarmAction,
  type AlarmResponse,
  AlarmType,
  type MaintenanceClient,
} from '../gen/etcdserverpb/rpc.js';
import { responseHeader, type ServiceContext } from './service-context.js';

const FORWARDED_KEY = 'robustmq-forwarded';

export async function serveAlarm(
  context: ServiceContext,
  request: AlarmRequest,
  metadata: Metadata,
): Promise<AlarmResponse> {
  if (request.action === AlarmRequest_AlarmAction.ACTIVATE) {
    throw new MetaError('NOT_SUPPORTED', 'Alarms cannot be activated manually; each member raises its own.');
  }
  const header = responseHeader(context);
  if (request.action === AlarmRequest_AlarmAction.DEACTIVATE) {
    const before = alarmsOf(context);
    await context.storage?.checkSpace();
    const after = new Set(alarmsOf(context).map(({ memberID }) => memberID));
    return { header, alarms: before.filter((alarm) => matches(request, alarm) && !after.has(alarm.memberID)) };
  }
  // The leader knows all members' alarms, while a follower knows only its own.
  const leader = metadata.get(FORWARDED_KEY).length > 0 ? undefined : context.cluster?.leaderMaintenance();
  const known = leader ? await alarmsAt(leader, metadata).catch(() => []) : [];
  const own = alarmsOf(context).filter(({ memberID }) => !known.some((alarm) => alarm.memberID === memberID));
  return { header, alarms: [...known, ...own].filter((alarm) => matches(request, alarm)) };
}

export function alarmsOf(context: ServiceContext): AlarmMember[] {
  return context.view().shortMembers.map((id) => ({ memberID: String(id), alarm: AlarmType.NOSPACE }));
}

function matches({ memberID, alarm }: AlarmRequest, of: AlarmMember): boolean {
  return (memberID === '0' || memberID === of.memberID) && (alarm === AlarmType.NONE || alarm === of.alarm);
}

/** Fetches the leader's alarms, using the caller's credentials. */
function alarmsAt(leader: MaintenanceClient, given: Metadata): Promise<readonly AlarmMember[]> {
  const metadata = given.clone();
  metadata.set(FORWARDED_KEY, '1');
  const request = { action: AlarmRequest_AlarmAction.GET, memberID: '0', alarm: AlarmType.NONE };
  return new Promise((resolve, reject) => {
    leader.alarm(request, metadata, (failure, response) => {
      if (failure) reject(fromRpcFailure(failure, 'the leader'));
      else resolve(response.alarms);
    });
  });
}
