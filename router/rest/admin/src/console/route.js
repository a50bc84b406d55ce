// Where people are, as the address says it, so that a link shows the same to others. What follows `#` is never sent.

import { home, session } from './api.js';

/** @typedef {{screen: string, parameters: Record<string, string>}} Place */

/** @returns {Place} */
export function place() {
  // Only the first question mark separates. Others may belong to a pattern.
  const [screen, search] = location.hash.replace(/^#\/?/, '').split(/\?(.*)/);
  const parameters = Object.fromEntries(new URLSearchParams(search || ''));
  return { screen: screen || 'keys', parameters };
}

/**
 * @param {string} screen
 * @param {Record<string, string>} [parameters] What is empty is left out.
 */
export function link(screen, parameters = {}) {
  const all = { namespace: session.namespace, backend: session.backend, ...parameters };
  const given = Object.entries(all).filter(([name, value]) => value && !(name === 'namespace' && value === home()));
  const search = new URLSearchParams(given).toString();
  return `#/${screen}${search && `?${search}`}`;
}

/**
 * @param {string} screen
 * @param {Record<string, string>} [parameters]
 */
export function go(screen, parameters) {
  const there = link(screen, parameters);
  if (location.hash === there) window.dispatchEvent(new HashChangeEvent('hashchange'));
  else location.hash = there;
}
