// Line charts, mostly of figures by minute. The pointer or the arrow keys show the values of one point, and a table has them all.

import { h, show, svg } from './dom.js';
import { numeric, table } from './widgets.js';

/**
 * @typedef {object} Chart
 * @property {string} title
 * @property {string} unit
 * @property {string[]} [times] The start of each minute.
 * @property {{name: string, labels: string[], current: number}} [steps] The points of a chart that is not by minute.
 * @property {Array<{name: string, values: Array<number | null>}>} series A value is null if it is unknown.
 * @property {(value: number) => string} format Formats a value, with its unit.
 * @property {(value: number) => string} [formatTick] Formats a value on the axis.
 * @property {Array<{at: string, kind: string, text: string}>} [events] The events to mark in their minutes.
 * @property {number} [top] The least top of the axis.
 * @property {number} [limit] Where to draw a dashed line, if the axis reaches that far.
 * @property {boolean} [isBytes] Whether the ticks are round in powers of two.
 */

/** @param {string} time */
const clock = (time) => new Date(time).toLocaleTimeString([], { hour: '2-digit', minute: '2-digit', hourCycle: 'h23' });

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
export function lineChart(chart) {
  const { title, unit, times = [], steps, series, format, formatTick = format } = chart;
  const { top = 0, limit = 0, isBytes = false, events = [] } = chart;
  const minuteOf = (/** @type {string} */ time) => Math.floor(Date.parse(time) / 60000);
  const eventsAt = (/** @type {number} */ at) => events.filter((event) => minuteOf(event.at) === minuteOf(times[at]));
  const labels = steps?.labels || times.map(clock);
  const highest = Math.max(top, ...series.flatMap(({ values }) => values.map((value) => value || 0)));
  const ticks = axisTicks(highest || 1, isBytes);
  const ceiling = ticks[ticks.length - 1];
  // Positions are percentages of the plot, so that it fits any width without scaling its text.
  const x = (/** @type {number} */ at) => (100 * at) / (labels.length - 1);
  const y = (/** @type {number} */ value) => 100 - (100 * value) / ceiling;
  const text = (/** @type {number | null | undefined} */ value) => (typeof value === 'number' ? format(value) : '–');
  const rule = (/** @type {number} */ value, /** @type {string} */ kind) =>
    svg('line', { class: kind, x2: '100%', y1: `${y(value)}%`, y2: `${y(value)}%` });
  const every = times.length > 30 ? 15 : times.length > 15 ? 10 : times.length > 5 ? 5 : 1;
  const axes = [
    ticks.map((tick) => [rule(tick, 'grid'), svg('text', { class: 'y', x: -8, y: `${y(tick)}%` }, formatTick(tick))]),
    labels.map(
      (label, at) =>
        (steps || new Date(times[at]).getMinutes() % every === 0) &&
        svg('text', { class: 'x', x: `${x(at)}%`, y: '100%', dy: 18 }, label),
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
        { class: `series-${number}` },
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
      return value !== null && svg('circle', { class: `series-${number}`, cx: `${x(at)}%`, cy: `${y(value)}%`, r: 4 });
    }),
  ];
  /** @type {(value: (values: Array<number | null>) => number | null | undefined) => import('./dom.js').Child[]} */
  const legend = (value) =>
    series.map(({ name, values }, number) =>
      h(
        'span',
        {},
        series.length > 1 && [h('i', { class: `swatch series-${number}` }), `${name} `],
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
  const rows = labels.map((label, at) => [label, ...series.map(({ values }) => text(values[at]))]);
  return h(
    'figure',
    { class: 'card chart' },
    h(
      'figcaption',
      {},
      h('div', {}, h('h3', {}, title), h('small', {}, unit)),
      legend((values) => (steps ? values[steps.current] : values.filter((value) => value !== null).pop())),
    ),
    h(
      'div',
      { class: 'plot', tabindex: 0, role: 'group', 'aria-label': title, ...cursor(labels.length, marks, tip) },
      svg(
        'svg',
        { 'aria-hidden': 'true' },
        axes,
        svg('svg', { viewBox: '0 0 100 100', preserveAspectRatio: 'none' }, lines),
        svg('g', { class: 'cursor' }),
      ),
      h('div', { class: 'tip', role: 'status' }),
    ),
    h(
      'details',
      {},
      h('summary', {}, 'Show as table'),
      h(
        'div',
        { class: 'scrolls', tabindex: 0 },
        table(
          title,
          [steps?.name || 'Minute', ...series.map(({ name }) => numeric(name))],
          steps ? rows : rows.reverse(),
        ),
      ),
    ),
  );
}

/**
 * Returns the handlers that move a cursor over the minutes of a plot.
 * @param {number} minutes
 * @param {(at: number) => import('./dom.js').Child[]} marks
 * @param {(at: number) => import('./dom.js').Child[]} tip
 */
function cursor(minutes, marks, tip) {
  let current = minutes;
  const move = (/** @type {Event} */ event, /** @type {number | null} */ to) => {
    const plot = /** @type {HTMLElement} */ (event.currentTarget);
    const [layer, box] = [plot.querySelector('.cursor'), plot.querySelector('.tip')];
    if (!layer || !(box instanceof HTMLElement)) return;
    current = to === null ? minutes : Math.min(minutes - 1, Math.max(0, to));
    show(layer, to !== null && marks(current));
    show(box, to !== null && tip(current));
    box.classList.toggle('before', current > minutes / 2);
    box.style.left = `${(100 * current) / (minutes - 1)}%`;
  };
  return {
    onpointermove: (/** @type {PointerEvent} */ event) => {
      const { left, width } = /** @type {HTMLElement} */ (event.currentTarget).getBoundingClientRect();
      move(event, Math.round(((event.clientX - left) / width) * (minutes - 1)));
    },
    onpointerleave: (/** @type {Event} */ event) => move(event, null),
    onblur: (/** @type {Event} */ event) => move(event, null),
    onkeydown: (/** @type {KeyboardEvent} */ event) => {
      const step = { ArrowLeft: -1, ArrowRight: 1 }[event.key];
      if (step) move(event, current + step);
    },
  };
}
