// The Activity screen: the load by caller, the slow log, the routers and their client connections.

import { call, may, seesCluster } from './api.js';
import { button, choice, foreign, h, part, show } from './dom.js';
import { ask, attempt, follow, say } from './parts.js';
import { go, link } from './route.js';
import { bytes, callerName, count, duration, many, millis, moment, percent, rate, sentence } from './text.js';
import { badge, card, controls, emptyState, headline, numeric, statusDot, table } from './widgets.js';

const LOAD_SECONDS = 2;
const ACTIVITY_SECONDS = 5;
const ACTIVITY_ROWS = 15;
/** @type {Array<[string, string]>} */
const GROUPINGS = [
  ['all', 'each command'],
  ['caller', 'caller'],
  ['namespace', 'namespace'],
  ['command', 'command'],
];
/** @type {Array<[string, string]>} */
const LOAD_ORDERS = [
  ['cpu', 'CPU'],
  ['requests', 'requests'],
  ['errors', 'errors'],
  ['bytes', 'bytes'],
  ['duration', 'total time'],
];

/**
 * @param {HTMLElement} main
 * @param {Record<string, string>} parameters
 * @param {AbortSignal} signal
 */
export async function activityScreen(main, parameters, signal) {
  const sections = ['load', 'slow', 'routers', 'clients'].map((id) => h('section', { id, class: 'activity' }));
  show(main, sections);
  const { by = 'all', sort = 'cpu' } = parameters;
  /** @type {(id: string, path: string, query: Record<string, string | number>, draw: (response: any) => import('./dom.js').Child) => () => Promise<void>} */
  const loader = (id, path, query, draw) => async () => {
    const response = await call('GET', path, { query, signal });
    if (!signal.aborted) show(part(`#${id}`), draw(response));
  };
  const limit = ACTIVITY_ROWS;
  const loadTop = loader('load', 'top', { by, sort, limit }, (top) => loadCards(top, { by, sort }));
  /** @type {() => Promise<void>} */
  const loadSlow = loader('slow', 'slowlog', { limit }, (log) => slowLogCard(log, () => loadSlow()));
  /** @type {() => Promise<void>} */
  const loadClients = loader('clients', 'clients', { limit }, (list) => clientsCard(list, () => loadClients()));
  if (seesCluster()) follow(ACTIVITY_SECONDS, signal, loader('routers', 'routers', {}, routersCard));
  if (seesCluster() && may('admin')) follow(ACTIVITY_SECONDS, signal, loadClients);
  follow(ACTIVITY_SECONDS, signal, loadSlow);
  await follow(LOAD_SECONDS, signal, loadTop);
}

/** @param {string | null} text */
const nameOrDash = (text) => (text === null ? h('span', { class: 'faint' }, '–') : foreign(text));

/** @param {string | null} who */
const callerOrDash = (who) => nameOrDash(who && callerName(who));

/** @param {{warnings: string[]}} response */
const gapNotes = ({ warnings }) => warnings.map((warning) => h('p', { class: 'note fault' }, sentence(warning)));

/**
 * @param {any} top
 * @param {{by: string, sort: string}} chosen
 */
function loadCards(top, chosen) {
  const { total, nodes } = top;
  const perSecond = (/** @type {number} */ size) => `${bytes(size)}/s`;
  const names = ['Caller', 'Namespace', 'Command'].filter((name) => ['all', name.toLowerCase()].includes(chosen.by));
  const rows = top.rows.map((/** @type {any} */ row) => [
    ...names.map((name) => (name === 'Caller' ? callerOrDash : nameOrDash)(row[name.toLowerCase()])),
    rate(row.requests_per_second),
    h('span', { class: row.errors_per_second > 0 && 'fault' }, rate(row.errors_per_second)),
    percent(row.cpu_percent),
    perSecond(row.received_bytes_per_second),
    perSecond(row.sent_bytes_per_second),
    row.mean_duration_us === null ? '–' : millis(row.mean_duration_us),
  ]);
  /** @type {(label: string, name: 'by' | 'sort', options: Array<[string, string]>) => HTMLElement} */
  const selector = (label, name, options) => {
    const onchange = (/** @type {Event} */ event) =>
      go('activity', { ...chosen, [name]: /** @type {HTMLSelectElement} */ (event.target).value });
    return h('label', { class: 'scope' }, h('span', {}, label), choice(options, chosen[name], { name, onchange }));
  };
  const tools = [selector('Group by', 'by', GROUPINGS), selector('Sort by', 'sort', LOAD_ORDERS)];
  const figures = ['Requests/s', 'Errors/s', 'CPU', 'Received', 'Sent', 'Mean time'].map(numeric);
  const nodeCpu = nodes.reduce((/** @type {number} */ sum, /** @type {any} */ one) => sum + one.cpu_percent, 0);
  return [
    headline([
      { name: 'Requests', value: `${rate(total.requests_per_second)}/s`, about: 'REST and Redis' },
      { name: 'Errors', value: `${rate(total.errors_per_second)}/s`, tone: total.errors_per_second > 0 && 'warning' },
      { name: 'Received', value: perSecond(total.received_bytes_per_second) },
      { name: 'Sent', value: perSecond(total.sent_bytes_per_second) },
      { name: 'Router CPU', value: percent(total.cpu_percent), about: 'of one core' },
      { name: 'Node CPU', value: percent(nodeCpu), about: nodeCpu > 0 && ['most for ', foreign(nodes[0].namespace)] },
    ]),
    card(
      { title: 'Top', about: 'The last 5 to 10 seconds, on all routers', tools },
      gapNotes(top),
      rows.length ? table('Top', [...names, ...figures], rows, { class: 'stacks' }) : emptyState('No requests'),
    ),
  ];
}

/**
 * @param {any} log
 * @param {() => Promise<unknown>} reload
 */
function slowLogCard(log, reload) {
  const { slower_than_us: slow, larger_than: large } = log.settings;
  const rows = log.entries.map((/** @type {any} */ entry) => [
    h('time', {}, moment(entry.at)),
    [callerOrDash(entry.caller), h('small', { class: 'faint' }, [entry.client_name, entry.address].join(' '))],
    [h('code', {}, entry.command), entry.script && h('small', { class: 'faint' }, entry.script)],
    [
      entry.key === null
        ? nameOrDash(null)
        : h(
            'a',
            { class: 'key', href: link('keys', { namespace: entry.namespace, key: entry.key }) },
            foreign(entry.key),
          ),
      h('small', { class: 'faint' }, entry.namespace),
    ],
    bytes(entry.request_bytes),
    bytes(entry.response_bytes),
    millis(entry.duration_us),
  ]);
  const clear = async () => {
    await call('DELETE', 'slowlog');
    await reload();
  };
  const sizes = large ? `, or with ${bytes(large)} or more` : '';
  const about = slow === null ? 'It is turned off' : `The newest requests that took ${millis(slow)} or longer${sizes}`;
  const columns = ['Time', 'Caller', 'Command', 'Key', ...['Received', 'Sent', 'Duration'].map(numeric)];
  return card(
    { title: 'Slow log', about, tools: rows.length > 0 && button('Clear the log', () => attempt(clear)) },
    gapNotes(log),
    rows.length ? table('Slow log', columns, rows, { class: 'stacks' }) : emptyState('No slow or large requests'),
  );
}

/** @param {any} list */
function routersCard(list) {
  const connections = (/** @type {number | null} */ open) => (open === null ? '–' : count(open));
  const rows = list.routers.map((/** @type {any} */ router) => [
    h('code', {}, router.name),
    statusDot(router.state, router.state === 'serving' ? 'good' : 'warning'),
    router.version,
    router.zone || '–',
    router.uptime_seconds === null ? '–' : duration(router.uptime_seconds),
    connections(router.rest_connections),
    connections(router.redis_connections),
  ]);
  const columns = ['Router', 'State', 'Version', 'Zone', 'Uptime', numeric('REST clients'), numeric('Redis clients')];
  return card('Routers', gapNotes(list), table('Routers', columns, rows, { class: 'stacks' }));
}

/**
 * @param {any} list
 * @param {() => Promise<unknown>} reload
 */
function clientsCard(list, reload) {
  const close = (/** @type {any} */ { id, address }) =>
    ask({
      title: `Close the connection from ${address}?`,
      body: [h('p', {}, 'Most clients reconnect. To keep one out, revoke its API key.')],
      action: 'Close the connection',
      isDanger: true,
      work: async () => {
        const { closed } = await call('POST', 'clients/close', { body: JSON.stringify({ id }) });
        say(closed ? 'The connection was closed' : 'The connection had ended already, or is that of this console');
        await reload();
      },
    });
  const rows = list.clients.map((/** @type {any} */ client) => [
    [callerOrDash(client.caller), h('small', { class: 'faint' }, [client.name, client.address].join(' '))],
    [badge(client.protocol === 'rest' ? 'REST' : 'Redis'), h('small', { class: 'faint' }, client.router)],
    [h('code', {}, client.last_command || '–'), h('small', { class: 'faint' }, client.namespace)],
    duration(client.age_seconds),
    count(client.requests),
    bytes(client.received_bytes),
    bytes(client.sent_bytes),
    button('Close', () => attempt(() => close(client)), { class: 'danger' }),
  ]);
  const figures = ['Age', 'Requests', 'Received', 'Sent'].map(numeric);
  return card(
    { title: 'Connections', about: `${many(list.total_clients, 'connection')}, those with the most traffic first` },
    table('Connections', ['Caller', 'Protocol', 'Last command', ...figures, controls()], rows, { class: 'stacks' }),
  );
}
