// Line charts, mostly of figures over time. The pointer or the arrow keys show the values of one point, and a table has them all.

import { h, show, svg } from './dom.js';
import { numeric, table } from './widgets.js';

/** @typedef {{name: string, values: Array<number | null>, tone?: string}} Series A value is null if it is unknown. */
/** @typedef {{at: number, kind: string, text: string}} ChartEvent */

/**
 * @typedef {object} Chart
 * @property {string} title
 * @property {string} unit
 * @property {number[]} [times] The start of each minute or second, in milliseconds since 1970.
 * @property {boolean} [isLive] Whether the points are seconds.
 * @property {boolean[]} [shaded] The points to give a red background.
 * @property {{name: string, labels: string[], current: number}} [steps] The points of a chart that is not over time.
 * @property {Series[]} series
 * @property {(value: number) => string} format Formats a value, with its unit.
 * @property {(value: number) => string} [formatTick] Formats a value on the axis.
 * @property {ChartEvent[]} [events] The events to mark.
 * @property {number} [top] The least top of the axis.
 * @property {number} [limit] Where to draw a dashed line, if the axis reaches that far.
 * @property {boolean} [isBytes] Whether the ticks are round in powers of two.
 */

const MINUTE_CLOCK = new Intl.DateTimeFormat([], { hour: '2-digit', minute: '2-digit', hourCycle: 'h23' });
const SECOND_CLOCK = new Intl.DateTimeFormat([], { timeStyle: 'medium', hourCycle: 'h23' });
/** The caption of a live chart shows no value that is older than this. */
const CAPTION_SECONDS = 5;

/** @type {WeakMap<Element, number | string>} Each plot's cursor: the pointer's share of the width, or the label that the keys chose. */
const cursors = new WeakMap();

/**
 * Returns three to five round values from 0 to at least the highest one.
 * @param {number} highest
 * @param {boolean} isBytes
 */
function axisTicks(highest, isBytes) {
  const least = highest / 4;
  const power = 10 ** Math.floor(Math.log10(least));
  const decimal = power * ([1, 2, 2.5, 5].find((factor) => factor * power >= least) || 10);
  const step = isBytes ? 2 ** Math.ceil(Math.log2(least)) : decimal;
  return Array.from({ length: Math.ceil(highest / step - 1e-9) + 1 }, (_, at) => at * step);
}

/**
 * Splits a series at its unknown values, and returns the points of each run.
 * @param {Array<number | null>} values
 * @param {(at: number) => number} x
 * @param {(value: number) => number} y
 */
function knownRuns(values, x, y) {
  /** @type {Array<Array<[number, number]>>} */
  const runs = [[]];
  values.forEach((value, at) => {
    if (value === null) runs.push([]);
    else runs[runs.length - 1].push([x(at), y(value)]);
  });
  return runs.filter((run) => run.length > 0);
}

/** @param {Chart} chart */
export const lineChart = (chart) => drawnChart(chart, true).figure;

/**
 * Shows charts in place of their earlier versions, and keeps their cursors. To save work, closed tables stay empty.
 * @param {HTMLElement} place
 * @param {Chart[]} charts
 */
export function showCharts(place, charts) {
  const drawn = charts.map((chart, at) => drawnChart(chart, Boolean(place.children[at]?.querySelector('[open]'))));
  show(
    place,
    drawn.map(({ figure }) => figure),
  );
  for (const [at, plot] of place.querySelectorAll('.plot').entries()) drawn[at].drawCursor(plot);
}

/**
 * Returns whether a point has a label on the time axis.
 * @param {Chart} chart
 * @param {number} at
 */
function hasTimeLabel({ times = [], isLive }, at) {
  const time = new Date(times[at]);
  if (isLive) return time.getSeconds() % (times.length > 100 ? 60 : 30) === 0;
  return time.getMinutes() % (times.length > 30 ? 15 : times.length > 15 ? 10 : times.length > 5 ? 5 : 1) === 0;
}

/**
 * @param {Chart} chart
 * @param {boolean} hasTable Whether to fill the table now, rather than when it is opened.
 */
function drawnChart(chart, hasTable) {
  const { title, unit, times = [], steps, series, format, formatTick = format } = chart;
  const { top = 0, limit = 0, isBytes = false, isLive = false, events = [], shaded = [] } = chart;
  const [pointMs, clock] = isLive ? [1000, SECOND_CLOCK] : [60000, MINUTE_CLOCK];
  const eventsAt = (/** @type {number} */ at) =>
    events.filter((event) => event.at - (event.at % pointMs) === times[at]);
  const labels = steps?.labels || times.map((time) => clock.format(time));
  const highest = Math.max(top, ...series.flatMap(({ values }) => values.map((value) => value || 0)));
  const ticks = axisTicks(highest || 1, isBytes);
  const ceiling = ticks[ticks.length - 1];
  // Positions are percentages of the plot, so that it fits any width without scaling its text.
  const x = (/** @type {number} */ at) => (100 * at) / (labels.length - 1);
  const y = (/** @type {number} */ value) => 100 - (100 * value) / ceiling;
  const text = (/** @type {number | null | undefined} */ value) => (typeof value === 'number' ? format(value) : '–');
  const rule = (/** @type {number} */ value, /** @type {string} */ kind) =>
    svg('line', { class: kind, x2: '100%', y1: `${y(value)}%`, y2: `${y(value)}%` });
  const colour = (/** @type {number} */ number) => series[number].tone || `series-${number}`;
  const axes = [
    shaded.map(
      (isShaded, at) =>
        isShaded && at > 0 && svg('rect', { class: 'shade', x: `${x(at - 0.5)}%`, width: `${x(1)}%`, height: '100%' }),
    ),
    ticks.map((tick) => [rule(tick, 'grid'), svg('text', { class: 'y', x: -8, y: `${y(tick)}%` }, formatTick(tick))]),
    labels.map(
      (label, at) =>
        (steps || hasTimeLabel(chart, at)) && svg('text', { class: 'x', x: `${x(at)}%`, y: '100%', dy: 18 }, label),
    ),
    limit > 0 && limit <= ceiling && rule(limit, 'limit'),
    times.map((_, at) =>
      eventsAt(at).map(({ kind }) =>
        svg('line', { class: `event ${kind}`, x1: `${x(at)}%`, x2: `${x(at)}%`, y2: '100%' }),
      ),
    ),
  ];
  const lines = series.map(({ values }, number) =>
    knownRuns(values, x, y).map((run) => {
      const [first, last] = [run[0], run[run.length - 1]];
      // "h0" makes a single point visible, as a round line cap.
      const path = `M${run.join('L')}h0`;
      return svg(
        'g',
        { class: colour(number) },
        number === 0 && svg('path', { class: 'area', d: `${path}L${last[0]},100H${first[0]}z` }),
        svg('path', { class: run.length > 1 ? 'line' : 'line lone', d: path }),
      );
    }),
  );
  /** @type {(at: number) => import('./dom.js').Child[]} */
  const marks = (at) => [
    svg('line', { x1: `${x(at)}%`, x2: `${x(at)}%`, y2: '100%' }),
    series.map(({ values }, number) => {
      const value = values[at];
      return value !== null && svg('circle', { class: colour(number), cx: `${x(at)}%`, cy: `${y(value)}%`, r: 4 });
    }),
  ];
  /** @type {(value: (values: Array<number | null>) => number | null | undefined) => import('./dom.js').Child[]} */
  const legend = (value) =>
    series.map(({ name, values }, number) =>
      h(
        'span',
        {},
        series.length > 1 && [h('i', { class: `swatch ${colour(number)}` }), `${name} `],
        h('b', {}, text(value(values))),
        ' ',
      ),
    );
  const tip = (/** @type {number} */ at) => [
    h(steps ? 'span' : 'time', {}, labels[at]),
    ' ',
    legend((values) => values[at]),
    eventsAt(at).map((event) => h('div', {}, event.text)),
  ];
  const current = (/** @type {Array<number | null>} */ values) =>
    (isLive ? values.slice(-CAPTION_SECONDS) : values).filter((value) => value !== null).pop();
  const details = (/** @type {boolean} */ isFilled) => {
    const rows = isFilled ? labels.map((label, at) => [label, ...series.map(({ values }) => text(values[at]))]) : [];
    const columns = [steps?.name || (isLive ? 'Time' : 'Minute'), ...series.map(({ name }) => numeric(name))];
    return [
      h('summary', {}, 'Show as table'),
      h('div', { class: 'scrolls', tabindex: 0 }, table(title, columns, steps ? rows : rows.reverse())),
    ];
  };
  const ontoggle = (/** @type {Event} */ event) => show(/** @type {Element} */ (event.currentTarget), details(true));
  const { drawCursor, ...handlers } = cursor(labels, marks, tip);
  const figure = h(
    'figure',
    { class: 'card chart' },
    h(
      'figcaption',
      {},
      h('div', {}, h('h3', {}, title), h('small', {}, unit)),
      legend((values) => (steps ? values[steps.current] : current(values))),
    ),
    h(
      'div',
      { class: 'plot', tabindex: 0, role: 'group', 'aria-label': title, ...handlers },
      svg(
        'svg',
        { 'aria-hidden': 'true' },
        svg('g', {}, axes),
        svg('svg', { viewBox: '0 0 100 100', preserveAspectRatio: 'none' }, lines),
        svg('g', { class: 'cursor' }),
      ),
      h('div', { class: 'tip', role: 'status', 'data-kept': true }),
    ),
    h('details', { ontoggle }, details(hasTable)),
  );
  return { figure, drawCursor };
}

/**
 * Returns the handlers that move a cursor over the points of a plot, and the function that draws it.
 * @param {string[]} labels
 * @param {(at: number) => import('./dom.js').Child[]} marks
 * @param {(at: number) => import('./dom.js').Child[]} tip
 */
function cursor(labels, marks, tip) {
  const last = labels.length - 1;
  const within = (/** @type {number} */ at) => Math.min(last, Math.max(0, at));
  const pointOf = (/** @type {Element} */ plot) => {
    const position = cursors.get(plot);
    if (position === undefined) return null;
    return within(typeof position === 'number' ? Math.round(position * last) : labels.indexOf(position));
  };
  const drawCursor = (/** @type {Element} */ plot) => {
    const [layer, box, at] = [plot.querySelector('.cursor'), plot.querySelector('.tip'), pointOf(plot)];
    if (!layer || !(box instanceof HTMLElement)) return;
    show(layer, at !== null && marks(at));
    show(box, at !== null && tip(at));
    if (at === null) return;
    box.classList.toggle('before', at > last / 2);
    box.style.left = `${(100 * at) / last}%`;
  };
  const plotOf = (/** @type {Event} */ event) => /** @type {Element} */ (event.currentTarget);
  const move = (/** @type {Event} */ event, /** @type {number | string | null} */ to) => {
    if (to === null) cursors.delete(plotOf(event));
    else cursors.set(plotOf(event), to);
    drawCursor(plotOf(event));
  };
  return {
    drawCursor,
    onpointermove: (/** @type {PointerEvent} */ event) => {
      const { left, width } = plotOf(event).getBoundingClientRect();
      move(event, (event.clientX - left) / width);
    },
    onpointerleave: (/** @type {Event} */ event) => move(event, null),
    onblur: (/** @type {Event} */ event) => move(event, null),
    onkeydown: (/** @type {KeyboardEvent} */ event) => {
      const step = { ArrowLeft: -1, ArrowRight: 1 }[event.key];
      if (step) move(event, labels[within((pointOf(plotOf(event)) ?? labels.length) + step)]);
    },
  };
}
