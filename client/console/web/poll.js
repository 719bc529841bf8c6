// Keeps an answer of the server fresh while a page shows it. If the cluster stops answering, the
// old values stay, and the header tells their age.

import { useEffect, useLayoutEffect, useState } from 'preact/hooks';
import { asApiError, get, query } from './api.js';
import { useSite } from './site.js';

const INTERVAL_MS = 2000;

/** The time of the last answer, and that of each poll which has failed since. */
export const freshness = { updated: 0, /** @type {Map<symbol, number>} */ stale: new Map() };

/**
 * @template T
 * @typedef {{ data: Maybe<T>, error: Maybe<import('./api.js').ApiError> }} Polled
 */

/**
 * Asks again some time after each answer, unless the tab is hidden or paused. While only `params`
 * change, the last answer stays until the next one arrives.
 * @param {Maybe<string>} route @param {Params} [params] @param {number} [interval]
 * @returns {Polled<any>}
 */
export function usePoll(route, params = {}, interval = INTERVAL_MS) {
  const { paused, changes } = useSite();
  const [state, setState] = useState({ route, data: null, time: 0, error: /** @type {Polled<any>['error']} */ (null) });
  // `useEffect` would ask only after the next frame.
  useLayoutEffect(() => {
    if (!route) return undefined;
    const [abort, id] = [new AbortController(), Symbol()];
    let [timer, time] = [0, state.time];
    const ask = async () => {
      try {
        const data = await get(route, params, abort.signal);
        time = freshness.updated = Date.now();
        freshness.stale.delete(id);
        setState({ route, data, time, error: null });
      } catch (thrown) {
        if (abort.signal.aborted) return;
        const error = asApiError(thrown);
        if (error.passes && time) freshness.stale.set(id, time);
        else freshness.stale.delete(id);
        setState((old) => ({ route, data: error.passes && old.route === route ? old.data : null, time, error }));
      }
      // One stale poll marks the whole page as stale, so even a rare one is retried soon.
      const delay = freshness.stale.has(id) ? Math.min(interval, INTERVAL_MS) : interval;
      if (!paused && !abort.signal.aborted) timer = window.setTimeout(askIfSeen, delay);
    };
    const askIfSeen = () => {
      if (document.hidden) document.addEventListener('visibilitychange', askIfSeen, { once: true, signal: abort.signal });
      else ask();
    };
    ask();
    return () => {
      abort.abort();
      clearTimeout(timer);
      freshness.stale.delete(id);
    };
  }, [route, query(params), paused, changes]);
  return state.route === route ? state : { data: null, error: null };
}

/**
 * Returns a value once it has not changed for a moment, so that typing causes few requests.
 * @template T @param {T} value @returns {T}
 */
export function useSettled(value) {
  const [settled, setSettled] = useState(value);
  useEffect(() => {
    const timer = setTimeout(() => setSettled(value), 150);
    return () => clearTimeout(timer);
  }, [value]);
  return settled;
}
