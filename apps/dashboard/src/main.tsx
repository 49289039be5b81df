import { render } from 'preact';
import { initLogin } from './data/login-state.js';
import { prefetchOverview } from './data/overview.js';
import { App } from './shell/app.js';
import { installBidiEscaping } from './shell/escape-bidi.js';
import { keepFocusInPage } from './shell/keep-focus.js';
import { ignoreRepeatedActivation } from './shell/single-activation.js';

if (!location.hash.startsWith('#in=')) prefetchOverview();
installBidiEscaping();
ignoreRepeatedActivation();
keepFocusInPage();
render(<App />, document.body);
// Pasting a login link into an open tab changes only the fragment, so reload explicitly.
addEventListener('hashchange', () => location.hash.startsWith('#in=') && location.reload());
await initLogin();
