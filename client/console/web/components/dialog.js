// Dialogs. Every change of the cluster goes through one, which shows its command and its outcome.

import { useId, useLayoutEffect, useRef, useState } from 'preact/hooks';
import { asApiError } from '../api.js';
import { visible } from '../format.js';
import { html } from '../html.js';
import { closeDialog, site } from '../site.js';
import { CopyCommand, ErrorBanner, Field, name, submitting } from './basics.js';

/** @param {{ title: View, kind?: string, onClose?: () => void, children: View }} props */
export function Dialog({ title, kind, onClose = closeDialog, children }) {
  const [element, id] = [useRef(/** @type {Maybe<HTMLDialogElement>} */ (null)), useId()];
  useLayoutEffect(() => {
    const opener = document.activeElement;
    element.current?.showModal();
    /** @type {Maybe<HTMLElement> | undefined} */ (element.current?.querySelector('input, select, textarea'))?.focus();
    return () => {
      element.current?.close();
      if (opener instanceof HTMLElement) opener.focus();
    };
  }, []);
  /** @param {Event} event */
  const onCancel = (event) => {
    event.preventDefault();
    onClose();
  };
  return html`<dialog ref=${element} class=${kind} aria-labelledby=${id} onCancel=${onCancel}>
    <header>
      <h2 id=${id}>${title}</h2>
      ${site.info.label && html`<span class="label">${name(site.info.label)}</span>`}
      <button type="button" class="quiet close" aria-label="Close dialog" onClick=${onClose}>×</button>
    </header>
    ${children}
  </dialog>`;
}

/** @param {{ children: View }} props */
function Outcome({ children }) {
  const done = useRef(/** @type {Maybe<HTMLElement>} */ (null));
  useLayoutEffect(() => done.current?.focus(), []);
  return html`<div class="body" role="status">${children}</div>
    <footer><button type="button" class="primary" ref=${done} onClick=${closeDialog}>Done</button></footer>`;
}

/**
 * @typedef {object} ChangeProps
 * @property {View} title
 * @property {string} verb The label of the button.
 * @property {Maybe<string>} command
 * @property {() => Promise<View | void>} submit Returns the outcome to show, or nothing to close.
 * @property {Maybe<string>} [confirm] The name that the user must type first.
 * @property {boolean} [incomplete]
 * @property {string} [kind]
 * @property {View} children
 */

/** @param {ChangeProps} props */
export function ChangeDialog({ title, verb, command, submit, confirm, incomplete, kind, children }) {
  const [typed, setTyped] = useState('');
  const [isBusy, setBusy] = useState(false);
  const [outcome, setOutcome] = useState(/** @type {View} */ (null));
  const [error, setError] = useState(/** @type {Maybe<import('../api.js').ApiError>} */ (null));
  // A second try could repeat a change whose outcome is unknown.
  const isBlocked = isBusy || incomplete || error?.failure.class === 'ambiguous' || (confirm != null && typed !== visible(confirm));
  const run = async () => {
    if (isBlocked) return;
    setBusy(true);
    setError(null);
    const own = site.dialog;
    try {
      const result = await submit();
      if (result) setOutcome(result);
      else if (site.dialog === own) closeDialog();
    } catch (thrown) {
      setError(asApiError(thrown));
    }
    setBusy(false);
  };
  if (outcome) return html`<${Dialog} title=${title} kind=${kind}><${Outcome}>${outcome}<//><//>`;
  return html`<${Dialog} title=${title} kind=${kind}><form onSubmit=${submitting(run)}>
    <div class="body">
      ${children}
      ${confirm != null && html`<${Field} label=${html`Type <code>${visible(confirm)}</code> to confirm`} value=${typed} set=${setTyped} />`}
      <${ErrorBanner} error=${error} />
    </div>
    <footer>
      <${CopyCommand} text=${command} />
      <button type="button" onClick=${closeDialog}>Cancel</button>
      <button type="submit" class=${confirm == null ? 'primary' : 'primary danger'} aria-disabled=${String(Boolean(isBlocked))}>${isBusy ? 'Working…' : verb}</button>
    </footer>
  </form><//>`;
}
