// The login, with the cluster's own names and passwords.

import { useState } from 'preact/hooks';
import { asApiError, post } from '../api.js';
import { ErrorBanner, Field, name, submitting } from '../components/basics.js';
import { html } from '../html.js';
import { site } from '../site.js';

/** @param {{ onLogin: () => Promise<void> }} props */
export function Login({ onLogin }) {
  const [user, setUser] = useState('');
  const [password, setPassword] = useState('');
  const [error, setError] = useState(/** @type {Maybe<import('../api.js').ApiError>} */ (null));
  const submit = () => post('login', { user, password }).then(onLogin, (thrown) => setError(asApiError(thrown)));
  const form = html`<form onSubmit=${submitting(submit)}>
    <${Field} label="User" value=${user} set=${setUser} autocomplete="username" required autofocus />
    <${Field} label="Password" type="password" value=${password} set=${setPassword} autocomplete="current-password" required />
    <${ErrorBanner} error=${error} />
    <button type="submit" class="primary">Log in</button>
    <small>Use a name and a password of the cluster. An administrator makes them with <code>waymark user add</code>.</small>
  </form>`;
  return html`<main class="login"><div class="card">
    <img src="icon.svg" alt="" width="40" height="40" />
    <h1>Log in to Waymark</h1>
    ${site.info.label && html`<span class="label">${name(site.info.label)}</span>`}
    ${site.info.login === 'token' ? html`<p>The link that <code>waymark console</code> prints admits one browser. Start it again for a new link.</p>` : form}
  </div></main>`;
}
