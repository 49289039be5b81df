// The request of `POST /publish`, and the MQTT message that it describes.

import type { ApplicationMessage } from '@robustmq/mqtt-broker';
import * as z from 'zod';
import { HALF_CHARACTER, isWellFormed, qos, topicName } from '../api-schemas/common-fields.js';

/** MQTT sends the expiry in four bytes, and the length of a property in two. */
export const EXPIRY_SECONDS_MAX = 0xffff_ffff;
const PROPERTY_BYTES_MAX = 65_535;
/** Each counts three times towards the limit on the fields and objects of a body. */
const USER_PROPERTIES_MAX = 64;

const NOT_IN_MQTT_STRINGS = /[\p{Cc}\p{Cs}\p{Noncharacter_Code_Point}]/u;
const TOO_LONG = 'is longer than 65,535 bytes';

const asProperty = (text: z.ZodString): z.ZodString =>
  text
    .refine((value) => !NOT_IN_MQTT_STRINGS.test(value), 'contains a control character or an unpaired surrogate')
    .refine((value) => Buffer.byteLength(value) <= PROPERTY_BYTES_MAX, TOO_LONG);

const data = z.string().refine(isWellFormed, HALF_CHARACTER);
const encoding = z.enum(['utf8', 'base64']).default('utf8');

export const PublishRequest = z
  .strictObject({
    topic: topicName,
    payload: data.default(''),
    payloadEncoding: encoding,
    qos: qos.default(1),
    retain: z.boolean().default(false).describe('With an empty payload, deletes the retained message.'),
    messageExpirySeconds: z
      .int()
      .min(1)
      .max(EXPIRY_SECONDS_MAX)
      .optional()
      .describe('Discards the message if it is still queued or retained after this time.'),
    responseTopic: asProperty(topicName).optional().describe('The topic on which the receiver should respond.'),
    correlationData: data.optional().describe('What the receiver should repeat in its response.'),
    correlationDataEncoding: encoding,
    contentType: asProperty(z.string()).optional(),
    userProperties: z
      .array(z.strictObject({ name: asProperty(z.string()), value: asProperty(z.string()) }))
      .max(USER_PROPERTIES_MAX)
      .optional()
      .describe('Up to 64, each with a `name` and a `value`. They keep their order, and a name may repeat.'),
  })
  .superRefine((request, context) => {
    const refuse = (field: string, message: string) => context.addIssue({ code: 'custom', path: [field], message });
    for (const field of ['payload', 'correlationData'] as const)
      if (request[`${field}Encoding`] === 'base64' && !isBase64(request[field] ?? '')) refuse(field, 'is not Base64');
    if (Buffer.byteLength(request.correlationData ?? '', request.correlationDataEncoding) > PROPERTY_BYTES_MAX)
      refuse('correlationData', TOO_LONG);
  });
export type PublishRequest = z.output<typeof PublishRequest>;

export const bytesOf = ({ payload, payloadEncoding }: PublishRequest): Buffer => Buffer.from(payload, payloadEncoding);

export function messageOf(request: PublishRequest): ApplicationMessage {
  const { responseTopic, correlationData, correlationDataEncoding, contentType, userProperties } = request;
  const properties = {
    ...(responseTopic !== undefined && { responseTopic }),
    ...(correlationData !== undefined && { correlationData: Buffer.from(correlationData, correlationDataEncoding) }),
    ...(contentType !== undefined && { contentType }),
    ...(userProperties?.length && { userProperties: userProperties.map(({ name, value }) => [name, value] as const) }),
  };
  return {
    topicName: request.topic,
    payload: bytesOf(request),
    qos: request.qos,
    retain: request.retain,
    properties: Object.keys(properties).length === 0 ? undefined : properties,
    messageExpiryInterval: request.messageExpirySeconds,
  };
}

/** Accepts both alphabets, optional padding, and the line breaks that the `base64` command writes. */
function isBase64(text: string): boolean {
  const [, digits] = /^([\w+/-]*)={0,2}$/.exec(text.replace(/[\r\n]/g, '')) ?? [];
  return digits !== undefined && digits.length % 4 !== 1;
}
