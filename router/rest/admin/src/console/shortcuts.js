// Keyboard shortcuts.

import { h } from './dom.js';
import { ask } from './parts.js';
import { closeMenus, table } from './widgets.js';

/** @type {Array<[string, string, string]>} Each key, what it does, and the element that it activates. */
const SHORTCUTS = [
  ['/', 'Search', '#search'],
  ['e', 'Edit the open item', '#edit'],
  ['Escape', 'Close the open item', '[data-key=close]'],
  ['?', 'Show this list', '#shortcuts'],
];
/** They can be turned off, because speech recognition may type letters that nobody meant. */
let hasShortcuts = true;

export function showShortcuts() {
  const onchange = () => {
    hasShortcuts = !hasShortcuts;
  };
  const arrows = [
    ['↑ ↓', 'Move through the list of keys'],
    ['← →', 'Move through the values of a chart'],
  ];
  const rows = [...SHORTCUTS, ...arrows].map(([key, action]) => [h('kbd', {}, key), action]);
  return ask({
    title: 'Keyboard shortcuts',
    body: [
      table('Keyboard shortcuts', ['Key', 'Action'], rows),
      h(
        'label',
        { class: 'option' },
        h('input', { type: 'checkbox', checked: hasShortcuts, onchange }),
        'Enable shortcuts',
      ),
    ],
  });
}

/** @param {KeyboardEvent} event */
export function handleShortcut(event) {
  if (event.key === 'Escape' && closeMenus(event)) return;
  const isInField = event.target instanceof HTMLElement && event.target.matches('input, textarea, select');
  if (event.ctrlKey || event.metaKey || event.altKey || isInField || document.querySelector('dialog[open]')) return;
  const target = hasShortcuts && SHORTCUTS.find(([key]) => key === event.key)?.[2];
  const found = target && document.querySelector(target);
  if (!(found instanceof HTMLElement)) return;
  event.preventDefault();
  if (found instanceof HTMLInputElement) found.select();
  else found.click();
}
