// Single sign-on: sends the browser to the provider, and passes the provider's answer on.

import { asApiError, get, post } from './api.js';
import { href } from './router.js';
import { site, updateSite } from './site.js';

/** The view that was asked for waits in this tab, so no URL can lead elsewhere after the login. */
const VIEW = 'waymark-view';
const CHECK_MS = 20000;

const ownUrl = () => new URL('.', location.href).href;

export async function beginSignOn() {
  const { url } = await post('sign-on', { redirect_uri: ownUrl() });
  sessionStorage.setItem(VIEW, location.hash);
  location.assign(url);
}

/** Does nothing unless the provider has sent the browser here. */
export async function finishSignOn() {
  const answer = new URLSearchParams(location.search);
  if (!answer.has('code') && !answer.has('error')) return;
  const view = sessionStorage.getItem(VIEW) ?? '';
  // The code must not stay in the browser's history.
  history.replaceState(null, '', ownUrl() + view);
  try {
    await post('sign-on-answer', { ...Object.fromEntries(answer), redirect_uri: ownUrl() });
  } catch (thrown) {
    updateSite({ loginFailure: asApiError(thrown).failure });
    return;
  }
  // The overview has little for a user who sees only a team's topics.
  /** @type {Maybe<Rights>} */
  const rights = view ? null : await get('rights', { resource: 'cluster' }).catch(() => null);
  if (rights?.denied.includes('describe')) history.replaceState(null, '', href('topics'));
}

// A hidden or paused page polls nothing, but its live tail and its export links need a fresh token.
setInterval(() => site.info.sign_on && site.info.logged_in && get('console').catch(() => null), CHECK_MS);
