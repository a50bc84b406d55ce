// The console's icons, as line drawings on a grid of 24 by 24.

import { svg } from './dom.js';

/** Returns the path of a circle. */
const circlePath = (/** @type {number} */ x, /** @type {number} */ y, /** @type {number} */ r) =>
  `M${x - r} ${y}a${r} ${r} 0 1 0 ${2 * r} 0a${r} ${r} 0 1 0 ${-2 * r} 0`;

const ICONS = {
  logo: 'M13.6 3.1a9 9 0 0 1 6.9 12M18.9 17.8a9 9 0 0 1-13.8 0M3.5 15.1a9 9 0 0 1 6.9-12',
  keys: `${circlePath(8, 16, 4.5)}M11.2 12.8 20 4M16.5 7.5l3 3`,
  overview: 'M3 12h4l3-8 4 16 3-8h4',
  cluster: `${circlePath(12, 5, 2.5)}${circlePath(5, 18, 2.5)}${circlePath(19, 18, 2.5)}M10.8 7.2l-4.6 8.6M13.2 7.2l4.6 8.6M7.5 18h9`,
  usage: 'M4 4v16h16M9 16v-4M13.5 16V7M18 16v-6',
  activity: 'M13 3 5 13.5h6L10.5 21 19 10h-6z',
  spaces: 'M12 3 3 8l9 5 9-5zM3 12.5l9 5 9-5M3 16.5l9 5 9-5',
  behind: `${circlePath(12, 12, 9)}M12 7v5l3 2`,
  history: 'M4 12a8 8 0 1 0 2.6-5.9L4 8.5M4 4v4.5h4.5M12 8v4l2.5 2',
  access: 'M5 11h14v9H5zM8 11V8a4 4 0 0 1 8 0v3',
  docs: 'M6 3h8l5 5v13H6zM14 3v5h5M9.5 13h6M9.5 17h6',
  theme: 'M20 14.5A8.5 8.5 0 1 1 9.5 4 7 7 0 0 0 20 14.5z',
  keyboard: 'M3 6h18v12H3zM7 10h.1M12 10h.1M17 10h.1M8 14.5h8',
  leave: 'M10 4H5v16h5M10 12h10M16 8l4 4-4 4',
  more: `${circlePath(5, 12, 1)}${circlePath(12, 12, 1)}${circlePath(19, 12, 1)}`,
  close: 'M6 6l12 12M18 6 6 18',
  edit: 'M4 20l1-4L16.5 4.5l3 3L8 19zM14 7l3 3',
  remove: 'M4 7h16M9 7V4h6v3M6.5 7l1 13h9l1-13',
  refresh: 'M20 12a8 8 0 1 1-2.6-5.9L20 8.5M20 3.5v5h-5',
  check: 'M5 12.5l4.5 4.5L19 7',
  good: `${circlePath(12, 12, 9)}M8 12.5l3 3 5-6`,
  critical: 'M8.5 3h7L21 8.5v7L15.5 21h-7L3 15.5v-7zM12 7.5V13M12 16.5v.1',
  warning: 'M12 3.5 2.5 20h19zM12 10v4.5M12 17.2v.1',
  info: `${circlePath(12, 12, 9)}M12 11v5.5M12 7.5v.1`,
};

/** @typedef {keyof typeof ICONS} IconName */

/**
 * Makes an icon, which screen readers skip.
 * @param {IconName} name
 */
export const icon = (name) =>
  svg('svg', { class: 'icon', viewBox: '0 0 24 24', 'aria-hidden': 'true' }, svg('path', { d: ICONS[name] }));
