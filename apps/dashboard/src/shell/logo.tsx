import type { JSX } from 'preact';

/** The logo: an R formed by three replicas on the left and the path of a message on the right. */
export function LogoSymbol(): JSX.Element {
  return (
    <svg width="0" height="0" aria-hidden="true" class="defs">
      <symbol id="mark" viewBox="0 0 24 24">
        <path fill="currentColor" d="M3 2h5v5.6H3zM3 9.2h5v5.6H3zM3 16.4h5V22H3z" />
        <path class="way" fill="none" stroke-width="4.4" d="M10 4.2h4.6a3.9 3.9 0 0 1 0 7.8H10M13.6 12l6.2 10" />
      </symbol>
    </svg>
  );
}

export function Brand({ isSmall = false }: { isSmall?: boolean }): JSX.Element {
  return (
    <a class={`brand${isSmall ? ' small' : ''}`} href="#/overview" aria-label="RobustMQ, overview">
      <svg aria-hidden="true">
        <use href="#mark" />
      </svg>
      {!isSmall && <span>RobustMQ</span>}
    </a>
  );
}
