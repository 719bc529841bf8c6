// What all pages share: the login, the switches of the header, the open dialog and the last notice.

import { useEffect, useState } from 'preact/hooks';

const NOTICE_MS = 5000;

export const site = {
  /** @type {ConsoleInfo} */
  info: { login: 'none', logged_in: false, label: '' },
  /** @type {Maybe<Failure>} Why the last sign-on has failed or ended. */
  loginFailure: null,
  paused: false,
  utc: localStorage.getItem('waymark-utc') === 'true',
  /** Rises with each change of the cluster that this tab makes, so that every poll asks at once. */
  changes: 0,
  /** @type {View} */
  dialog: null,
  notice: '',
};

/** @type {Set<() => void>} */
const listeners = new Set();

/** @param {Partial<typeof site>} change */
export function updateSite(change) {
  Object.assign(site, change);
  listeners.forEach((listener) => listener());
}

/** Draws a component again after each change. */
export function useSite() {
  const [, setVersion] = useState(0);
  useEffect(() => {
    const listener = () => setVersion((version) => version + 1);
    listeners.add(listener);
    listener();
    return () => listeners.delete(listener);
  }, []);
  return site;
}

/** @param {View} dialog */
export const openDialog = (dialog) => updateSite({ dialog });
export const closeDialog = () => updateSite({ dialog: null });

/** @param {string} notice */
export function notify(notice) {
  updateSite({ notice });
  setTimeout(() => site.notice === notice && updateSite({ notice: '' }), NOTICE_MS);
}
