// The live view of the Keys screen: the newest changes, from the event stream.

import { Refusal, readEvents, session, told } from './api.js';
import { button, foreign, h, show } from './dom.js';
import { sleep } from './parts.js';
import { link } from './route.js';
import { wanted } from './search.js';
import { count, many } from './text.js';
import { badge, emptyState, statusDot, table } from './widgets.js';

/** @typedef {{kind: string, at: number, key?: string, event?: string, backend?: string}} Change */

/**
 * @typedef {object} Feed
 * @property {string} identity What it listens to.
 * @property {AbortController} stop
 * @property {AbortSignal} owner The signal of the screen that shows it.
 * @property {() => void} draw
 * @property {Change[]} changes The newest ones, last.
 * @property {number} total
 * @property {Change[] | null} frozen What is shown while the view is paused.
 * @property {'connecting' | 'live' | 'reconnecting'} state
 * @property {string} trouble
 */

const CHANGES_KEPT = 100;
const REDRAW_MS = 250;
const RECONNECT_MS = { least: 1000, most: 15000 };

/** @type {Record<string, import('./widgets.js').Tone>} The kinds of rows, and their colours. */
const CHANGE_TONES = {
  set: 'good',
  delete: 'critical',
  expire: 'neutral',
  evict: 'warning',
  clear: 'critical',
  gap: 'warning',
};

/** @type {Feed | null} */
let openFeed = null;

/**
 * Shows the changes of the keys that a search matches. The stream stays open while items are opened and closed beside it.
 * @param {HTMLElement} place
 * @param {Record<string, string>} parameters
 * @param {AbortSignal} signal
 */
export function showLive(place, parameters, signal) {
  const { pattern } = wanted(parameters);
  const identity = JSON.stringify([pattern, session.namespace, session.backend, session.credential]);
  if (openFeed?.identity !== identity || openFeed.stop.signal.aborted) {
    const stop = new AbortController();
    openFeed = {
      identity,
      stop,
      owner: signal,
      draw() {},
      changes: [],
      total: 0,
      frozen: null,
      state: 'connecting',
      trouble: '',
    };
    listen(openFeed, pattern);
  }
  const feed = openFeed;
  feed.owner = signal;
  feed.draw = () => signal.aborted || show(place, feedView(feed, parameters));
  // By then, the next screen has taken the feed over if it wants it.
  signal.addEventListener('abort', () => setTimeout(() => feed.owner === signal && feed.stop.abort()));
  feed.draw();
}

/**
 * Reads the stream until the feed is stopped, and resumes it whenever it breaks.
 * @param {Feed} feed
 * @param {string | undefined} pattern
 */
async function listen(feed, pattern) {
  const { signal } = feed.stop;
  const { backend } = session;
  let [lastId, pause, isDrawDue] = ['', RECONNECT_MS.least, false];
  const drawSoon = () => {
    if (isDrawDue) return;
    isDrawDue = true;
    setTimeout(() => {
      isDrawDue = false;
      feed.draw();
    }, REDRAW_MS);
  };
  const add = (/** @type {Omit<Change, 'at'>} */ change) => {
    if (feed.changes.push({ ...change, at: Date.now() }) > CHANGES_KEPT) feed.changes.shift();
  };
  const lose = () => {
    if (feed.state !== 'connecting' && feed.changes[feed.changes.length - 1]?.kind !== 'gap') add({ kind: 'gap' });
  };
  const onevent = (/** @type {import('./api.js').ServerEvent} */ { name, data, id }) => {
    // A stream cannot be resumed across a reset.
    lastId = name === 'reset' ? '' : id || lastId;
    if (name === 'ready') {
      Object.assign(feed, { state: 'live', trouble: '' });
      pause = RECONNECT_MS.least;
    } else if (name === 'reset') {
      lose();
      if (feed.state === 'live') feed.state = 'reconnecting';
    } else if (name in CHANGE_TONES) {
      add({ ...JSON.parse(data), kind: name });
      feed.total += 1;
    } else return;
    drawSoon();
  };
  while (!signal.aborted) {
    /** @type {Record<string, string>} */
    const headers = lastId ? { 'Last-Event-ID': lastId } : {};
    try {
      await readEvents('cache/events', { query: { pattern, backend }, headers, signal }, onevent);
    } catch (fault) {
      feed.trouble = told(fault);
      if (fault instanceof Refusal) pause = Math.max(pause, 1000 * fault.retryAfter);
    }
    if (!lastId) lose();
    if (feed.state === 'live') feed.state = 'reconnecting';
    drawSoon();
    await sleep(pause, signal);
    pause = Math.min(2 * pause, RECONNECT_MS.most);
  }
}

/**
 * @param {Feed} feed
 * @param {Record<string, string>} parameters
 */
function feedView(feed, parameters) {
  const toggle = () => {
    feed.frozen = feed.frozen ? null : [...feed.changes];
    feed.draw();
  };
  const subject = (/** @type {Change} */ { kind, key, backend }) =>
    key === undefined
      ? h(
          'span',
          { class: 'faint' },
          kind === 'gap' ? 'Changes may be missing here' : `All keys${backend ? ` in ${backend}` : ''}`,
        )
      : h('a', { class: 'key', href: link('keys', { ...parameters, key }) }, foreign(key));
  const rows = [...(feed.frozen || feed.changes)]
    .reverse()
    .map((change) => [
      h('time', { class: 'faint' }, new Date(change.at).toLocaleTimeString([], { hourCycle: 'h23' })),
      badge(change.kind, CHANGE_TONES[change.kind]),
      subject(change),
      h('code', { class: 'faint' }, change.event),
    ]);
  const state =
    feed.state === 'live'
      ? statusDot('Live', 'good')
      : statusDot(feed.state === 'connecting' ? 'Connecting' : 'Reconnecting', 'warning');
  const newest = feed.total > CHANGES_KEPT ? `, the newest ${count(CHANGES_KEPT)} shown` : '';
  const columns = ['Time', 'Change', 'Key', { name: 'Event', class: 'optional' }];
  return [
    h(
      'p',
      { class: 'actions summary' },
      h('span', { role: 'status' }, state),
      h('span', { class: 'faint' }, `${many(feed.total, 'change')}${newest}`),
      button(feed.frozen ? 'Resume' : 'Pause', toggle),
    ),
    parameters.by === 'tag' && h('p', { class: 'note' }, 'Changes cannot be filtered by tag, so all are shown.'),
    feed.trouble && h('p', { class: 'note fault' }, `${feed.trouble}.`),
    rows.length
      ? table('Changes', columns, rows, { class: 'changes' })
      : emptyState('Waiting for changes', 'Writes, deletions, expiries and evictions appear here as they happen.'),
  ];
}
