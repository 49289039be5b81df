import type { JSX } from 'preact';
import { useEffect, useRef } from 'preact/hooks';
import type { Payload } from '../data/api-types.js';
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

const imageType = ({ hex = '' }: Payload): string | undefined => IMAGES.find(([start]) => start.test(hex))?.[1];

function blobOf({ text, hex = '' }: Payload): Blob {
  const byteAt = (_: unknown, index: number): number => Number.parseInt(hex.slice(2 * index, 2 * index + 2), 16);
  return new Blob([text ?? Uint8Array.from({ length: hex.length / 2 }, byteAt)], { type: 'application/octet-stream' });
}

/** Displays a payload as an image, indented JSON, text or hexadecimal bytes. */
export function PayloadView({ payload }: { payload: Payload }): JSX.Element {
  const { text, hex = '', isCut } = payload;
  if (imageType(payload) && !isCut) return <Picture payload={payload} />;
  const shown = text === undefined ? hex.slice(0, HEX_SHOWN) : isJson(payload) ? indented(text) : text;
  return (
    <>
      {/* biome-ignore lint/a11y/noNoninteractiveTabindex: it scrolls, which has to work with keys */}
      <pre dir="auto" class="payload" tabIndex={0}>
        {shown}
      </pre>
      {text === undefined && (
        <p class="dim">
          Binary payload: {bytes(shown.length / 2)} of {bytes(payload.bytes)} are shown in hexadecimal.
        </p>
      )}
      {isCut && (
        <p class="dim">
          This payload of {bytes(payload.bytes)} is truncated. While the topic is open, new messages are captured up to
          1 MiB.
        </p>
      )}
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
  }, [payload.hex]);
  return <canvas class="payload" ref={canvas} role="img" aria-label="The payload, as an image" />;
}

/**
 * The Copy and Save buttons. They are hidden if the payload is truncated, because a copy could be mistaken for the
 * complete payload.
 */
export function PayloadActions({ payload, topic }: { payload: Payload; topic: string }): JSX.Element | null {
  if (payload.isCut) return null;
  const save = (): void => {
    const type = imageType(payload) ?? (payload.text === undefined ? 'bin' : isJson(payload) ? 'json' : 'txt');
    const href = URL.createObjectURL(blobOf(payload));
    const download = `${topic.replace(/[^\p{L}\p{N}]+/gu, '-').slice(-100)}.${type}`;
    Object.assign(document.createElement('a'), { href, download }).click();
    URL.revokeObjectURL(href);
  };
  return (
    <span class="row push">
      <CopyButton text={() => payload.text ?? payload.hex ?? ''} label={payload.hex ? 'Copy as hex' : 'Copy'} />
      <button type="button" class="plain" onClick={save}>
        Save
      </button>
    </span>
  );
}
