import type { JSX } from 'preact';
import { useEffect, useRef } from 'preact/hooks';
import type { Payload } from '../data/api-types.js';
import { decodeBase64, displayText, textOf } from '../data/payload-encoding.js';
import { indented, isJson } from '../data/payload-fields.js';
import { bytes } from '../format.js';
import { CopyButton } from './copyable-command.js';

/** The magic numbers of the image formats that browsers decode, in hexadecimal. */
const IMAGES: readonly (readonly [RegExp, string])[] = [
  [/^89504e47/, 'png'],
  [/^ffd8ff/, 'jpg'],
  [/^47494638/, 'gif'],
  [/^52494646.{8}57454250/, 'webp'],
];
const HEX_SHOWN = 1024;

const imageType = (payload: Payload): string | undefined =>
  payload.encoding === 'utf8' ? undefined : IMAGES.find(([start]) => start.test(displayText(payload, 24)))?.[1];

const blobOf = (payload: Payload): Blob =>
  new Blob([textOf(payload) ?? decodeBase64(payload.data)], { type: 'application/octet-stream' });

/** Displays a payload as an image, indented JSON, text or hexadecimal bytes. */
export function PayloadView({ payload }: { payload: Payload }): JSX.Element {
  const { truncated, sizeBytes } = payload;
  const text = textOf(payload);
  if (imageType(payload) && !truncated) return <Picture payload={payload} />;
  const shown = text === undefined ? displayText(payload, HEX_SHOWN) : isJson(payload) ? indented(text) : text;
  return (
    <>
      {/* biome-ignore lint/a11y/noNoninteractiveTabindex: it scrolls, which has to work with keys */}
      <pre dir="auto" class="payload" tabIndex={0}>
        {shown}
      </pre>
      {text === undefined && (
        <p class="dim">
          Binary payload: {bytes(shown.length / 2)} of {bytes(sizeBytes)} are shown in hexadecimal.
        </p>
      )}
      {text !== undefined && truncated && <p class="dim">This payload of {bytes(sizeBytes)} is truncated.</p>}
    </>
  );
}

/** Draws on a canvas, so that the Content Security Policy need not allow blob images. */
function Picture({ payload }: { payload: Payload }): JSX.Element {
  const canvas = useRef<HTMLCanvasElement>(null);
  useEffect(() => {
    const draw = (image: ImageBitmap | undefined): void => {
      if (!canvas.current) return;
      canvas.current.width = image?.width ?? 300;
      canvas.current.height = image?.height ?? 20;
      const context = canvas.current.getContext('2d');
      if (image) context?.drawImage(image, 0, 0);
      else context?.fillText('The browser cannot decode this image.', 4, 14);
      image?.close();
    };
    createImageBitmap(blobOf(payload)).then(draw, () => draw(undefined));
  }, [payload.data]);
  return <canvas class="payload" ref={canvas} role="img" aria-label="The payload, as an image" />;
}

/**
 * The Copy and Save buttons. They are hidden if the payload is truncated, because a copy could be mistaken for the
 * complete payload.
 */
export function PayloadActions({ payload, topic }: { payload: Payload; topic: string }): JSX.Element | null {
  if (payload.truncated) return null;
  const isBinary = payload.encoding === 'base64';
  const save = (): void => {
    const type = imageType(payload) ?? (isBinary ? 'bin' : isJson(payload) ? 'json' : 'txt');
    const href = URL.createObjectURL(blobOf(payload));
    const download = `${topic.replace(/[^\p{L}\p{N}]+/gu, '-').slice(-100)}.${type}`;
    Object.assign(document.createElement('a'), { href, download }).click();
    URL.revokeObjectURL(href);
  };
  return (
    <span class="row push">
      <CopyButton text={() => displayText(payload)} label={isBinary ? 'Copy as hex' : 'Copy'} />
      <button type="button" class="plain" onClick={save}>
        Save
      </button>
    </span>
  );
}
