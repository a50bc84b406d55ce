// The frame around all screens: the side bar, the page title, the choice of namespace and backend, and signing in.

import { accessScreen } from './access.js';
import { activityScreen } from './activity.js';
import { call, home, identify, may, seesCluster, seesSpace, session, told } from './api.js';
import { behindScreen, usesWriteBehind } from './behind.js';
import { clusterScreen } from './cluster.js';
import { choice, h, labelled, part, show } from './dom.js';
import { historyScreen } from './history.js';
import { icon } from './icons.js';
import { keysScreen } from './keys.js';
import { overviewScreen } from './overview.js';
import { attempt, autoRefresh, follow, say } from './parts.js';
import { go, link, place } from './route.js';
import { handleShortcut, showShortcuts } from './shortcuts.js';
import { spacesScreen } from './spaces.js';
import { callerName } from './text.js';
import { usageScreen } from './usage.js';
import { closeMenus, emptyState, iconButton, statusDot } from './widgets.js';

/**
 * @typedef {object} Screen
 * @property {import('./icons.js').IconName} id Its name in the address, and its icon.
 * @property {string} name
 * @property {(main: HTMLElement, parameters: Record<string, string>, signal: AbortSignal) => Promise<unknown>} open
 * @property {() => boolean} isAllowed Whether the caller may make its calls.
 * @property {boolean} [isScoped] Whether it depends on the namespace and backend.
 * @property {boolean} [polls] Whether it refreshes itself.
 */

/** @type {Screen[]} */
const SCREENS = [
  { id: 'keys', name: 'Keys', open: keysScreen, isAllowed: () => true, isScoped: true },
  { id: 'overview', name: 'Overview', open: overviewScreen, isAllowed: seesSpace, isScoped: true, polls: true },
  { id: 'cluster', name: 'Cluster', open: clusterScreen, isAllowed: seesCluster, polls: true },
  { id: 'usage', name: 'Usage', open: usageScreen, isAllowed: seesSpace, isScoped: true, polls: true },
  { id: 'activity', name: 'Activity', open: activityScreen, isAllowed: () => may('read'), polls: true },
  { id: 'spaces', name: 'Namespaces', open: spacesScreen, isAllowed: seesSpace, isScoped: true },
  { id: 'behind', name: 'Write-behind', open: behindScreen, isAllowed: seesCluster, isScoped: true, polls: true },
  { id: 'history', name: 'History', open: historyScreen, isAllowed: () => may('admin') },
  { id: 'access', name: 'Access', open: accessScreen, isAllowed: () => may('admin') },
];

const BACKENDS = ['memory', 'redis', 'memcached', 'database', 'file'];
const HEALTH_SECONDS = 10;
const WRITE_BEHIND_SECONDS = 60;

/** Ends what the last screen began. */
let leaving = new AbortController();
/** The screen, namespace, backend and caller that the page shows. */
let shownView = '';
/** @type {string[]} */
let namespaces = [];
/** The side bar lists Write-behind only if that is in use. */
let hasWriteBehind = false;

const currentScreen = () => SCREENS.find(({ id }) => id === place().screen) || SCREENS[0];

/** Shows the screen that the address names. */
async function open() {
  leaving.abort();
  leaving = new AbortController();
  const { signal } = leaving;
  const { namespace = home(), backend = '', ...parameters } = place().parameters;
  session.namespace = namespace;
  session.backend = backend;
  session.partial.clear();
  const [screen, main] = [currentScreen(), part('main')];
  const view = JSON.stringify([screen.id, namespace, backend, session.who?.who]);
  if (view !== shownView) {
    say('');
    main.replaceChildren();
    window.scrollTo(0, 0);
  }
  shownView = view;
  showSideBar();
  showTitleBar(screen);
  document.title = `${session.who ? screen.name : 'Sign in'} · Ringhold`;
  if (!session.who) show(main, signIn());
  else if (!screen.isAllowed()) show(main, emptyState('Your API key does not grant access to this screen'));
  else await attempt(() => screen.open(main, parameters, signal));
}

function showSideBar() {
  const current = currentScreen();
  const isListed = (/** @type {Screen} */ screen) =>
    screen.isAllowed() && (screen.id !== 'behind' || hasWriteBehind || screen === current);
  const links = SCREENS.filter(isListed).map(({ id, name }) =>
    h('a', { href: link(id), 'data-key': id, 'aria-current': id === current.id && 'page' }, icon(id), name),
  );
  show(part('#side nav'), session.who && links);
  show(
    part('#who'),
    session.who?.is_authentication_on && [
      h('span', { title: session.who.who }, callerName(session.who.who)),
      iconButton('leave', 'Sign out', signOut),
    ],
  );
}

/** @param {Screen} screen */
function showTitleBar({ name, isScoped, polls }) {
  const names = [...new Set([...namespaces, session.namespace, ...(session.who?.namespaces || [])])].sort();
  const onchange = () => {
    autoRefresh.isOn = !autoRefresh.isOn;
  };
  const toggle = h('input', { type: 'checkbox', role: 'switch', id: 'refresh', checked: autoRefresh.isOn, onchange });
  show(
    part('#title'),
    session.who && [
      h('h1', {}, name),
      polls && h('label', { class: 'option' }, toggle, 'Auto-refresh'),
      isScoped && [scopeChoice('Namespace', 'namespace', names), scopeChoice('Backend', 'backend', ['', ...BACKENDS])],
    ],
  );
}

/**
 * @param {string} label
 * @param {'namespace' | 'backend'} field
 * @param {string[]} values
 */
function scopeChoice(label, field, values) {
  const onchange = (/** @type {Event} */ event) => {
    session[field] = /** @type {HTMLSelectElement} */ (event.target).value;
    go(currentScreen().id, { range: place().parameters.range });
  };
  const select = choice(
    values.map((value) => [value, value || 'default']),
    session[field],
    { onchange },
  );
  return h('label', { class: 'scope' }, h('span', {}, label), select);
}

function signIn() {
  const onsubmit = async (/** @type {Event} */ event) => {
    event.preventDefault();
    session.credential = /** @type {HTMLInputElement} */ (part('#credential')).value.trim();
    try {
      await enter();
      if (session.who) return;
      session.credential = '';
      // The router gives no reason for a credential that it does not know.
      const hasReason = /^The (token|API key's)/.test(session.refusal);
      show(part('.sign-in .fault'), hasReason ? session.refusal : 'This API key or token is not valid');
    } catch (reason) {
      show(part('.sign-in .fault'), told(reason));
    }
  };
  const field = h('input', { type: 'password', required: true, autocomplete: 'off', id: 'credential' });
  return h(
    'form',
    { class: 'sign-in card', onsubmit },
    h('h1', {}, 'Sign in'),
    labelled('API key or token', field, 'It is kept only in this tab’s memory, until you reload or close the tab.'),
    h('p', { class: 'fault', role: 'alert' }),
    h('button', { class: 'main' }, 'Sign in'),
  );
}

function signOut() {
  session.credential = '';
  say('');
  return attempt(enter);
}

/** Finds out who the caller is, and opens the screen. */
async function enter() {
  const wasSignedIn = session.who;
  await identify();
  if (session.who) {
    // A caller who may not list the namespaces can still name one in the address.
    const found = await call('GET', 'namespaces').catch(() => ({ namespaces: [] }));
    namespaces = found.namespaces.map((/** @type {{name: string}} */ one) => one.name);
    checkWriteBehind();
  }
  if (session.who || wasSignedIn || !document.querySelector('.sign-in')) await open();
}

async function checkWriteBehind() {
  if (hasWriteBehind || !session.who || !seesCluster()) return;
  // If the call fails, the link stays hidden until the next check.
  hasWriteBehind = await usesWriteBehind().catch(() => false);
  showSideBar();
}

async function showHealth() {
  const { status } = await call('GET', '/health').catch((fault) => {
    show(part('#health'), statusDot('Unreachable', 'critical'));
    throw fault;
  });
  const tone = status === 'healthy' ? 'good' : status === 'degraded' ? 'warning' : 'critical';
  show(part('#health'), statusDot(tone === 'critical' ? 'Outage' : status[0].toUpperCase() + status.slice(1), tone));
}

function toggleTheme() {
  const { dataset } = document.documentElement;
  const isDark = dataset.theme ? dataset.theme === 'dark' : matchMedia('(prefers-color-scheme: dark)').matches;
  dataset.theme = isDark ? 'light' : 'dark';
}

/** Builds the frame and opens the first screen. */
export async function start() {
  const skip = (/** @type {Event} */ event) => {
    // The address names the screen, so it must not change.
    event.preventDefault();
    part('main').focus();
  };
  document.body.replaceChildren(
    h('a', { class: 'skip', href: '#main', onclick: skip }, 'Skip to the content'),
    h(
      'aside',
      { id: 'side' },
      h('strong', { class: 'brand' }, icon('logo'), 'Ringhold'),
      h('nav', { 'aria-label': 'Screens' }),
      h('div', { id: 'who' }),
      h(
        'footer',
        {},
        h('span', { id: 'health', title: 'Health of the cluster' }),
        h(
          'a',
          {
            class: 'button plain',
            href: 'docs',
            target: '_blank',
            'aria-label': 'API reference',
            title: 'API reference',
          },
          icon('docs'),
        ),
        iconButton('keyboard', 'Keyboard shortcuts', showShortcuts, { id: 'shortcuts' }),
        iconButton('theme', 'Switch between light and dark', toggleTheme, { id: 'theme' }),
      ),
    ),
    h(
      'div',
      { id: 'page' },
      h('header', { id: 'title' }),
      h('div', { id: 'warnings' }),
      h('main', { id: 'main', tabindex: -1 }),
    ),
    h('p', { id: 'said', role: 'status' }),
  );
  document.addEventListener('keydown', handleShortcut);
  // While capturing, so that the focus is back on the menu before one of its buttons opens a dialog.
  document.addEventListener('click', closeMenus, true);
  window.addEventListener('hashchange', open);
  const { signal } = new AbortController();
  follow(HEALTH_SECONDS, signal, showHealth, true);
  follow(WRITE_BEHIND_SECONDS, signal, checkWriteBehind);
  await attempt(enter);
}
