import { post } from './api-client.js';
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
  | { readonly topicToConfirm: string };

/** Publishes a message. One that deletes a retained message is sent only if its topic is `confirmedTopic`. */
export async function publishMessage(message: Message, confirmedTopic?: string): Promise<PublishOutcome> {
  const { topic, payload, retain } = message;
  if (retain && payload === '' && topic !== confirmedTopic) return { topicToConfirm: topic };
  return await post<PublishResult>('/publish', message).then(
    (published) => ({ published }),
    (error: Error) => ({ error: error.message }),
  );
}
