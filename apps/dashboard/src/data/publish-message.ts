import { dryRun, post } from './api-client.js';
import type { PublishResult } from './api-types.js';

interface Message {
  readonly topic: string;
  readonly payload: string;
  readonly qos: number;
  readonly retain: boolean;
}

export type PublishOutcome =
  | { readonly published: PublishResult }
  | { readonly error: string }
  | { readonly topicToConfirm: string; readonly preview: string };

/** Publishes a message. One that deletes a retained message is sent only if its topic is `confirmedTopic`. */
export async function publishMessage(message: Message, confirmedTopic?: string): Promise<PublishOutcome> {
  const { topic, payload, retain } = message;
  const outcome =
    retain && payload === '' && topic !== confirmedTopic
      ? dryRun('POST', '/publish', message).then((preview) => ({ topicToConfirm: topic, preview: preview.message }))
      : post<PublishResult>('/publish', message).then((published) => ({ published }));
  return await outcome.catch((error: Error) => ({ error: error.message }));
}
