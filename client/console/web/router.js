// The URL's fragment holds the whole view, so a reload or a link shows the same.

import { useEffect, useState } from 'preact/hooks';
import { query } from './api.js';

/** @returns {{ page: string, params: Record<string, string | undefined> }} */
export function route() {
  const [, page, rest] = /^#\/([^?]*)\??(.*)$/.exec(location.hash) ?? [];
  return { page: page || 'overview', params: Object.fromEntries(new URLSearchParams(rest)) };
}

/** @param {string} page @param {Params} [params] */
export const href = (page, params = {}) => `#/${page}${query(params)}`;

/** Returns a link to the present page with some other parameters. @param {Params} change */
export const hrefWith = (change) => href(route().page, { ...route().params, ...change });

/** @param {string} link */
export function go(link) {
  location.hash = link;
}

/** Changes parameters without a new entry in the browser's history. @param {Params} change */
export function setParams(change) {
  history.replaceState(null, '', hrefWith(change));
  dispatchEvent(new Event('hashchange'));
}

export function useRoute() {
  const [, setHash] = useState(location.hash);
  useEffect(() => {
    const listener = () => setHash(location.hash);
    addEventListener('hashchange', listener);
    return () => removeEventListener('hashchange', listener);
  }, []);
  return route();
}
