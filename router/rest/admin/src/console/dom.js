// Makes elements and renews them. Text is only ever text: nothing here reads HTML.

import { parted } from './text.js';

/** @typedef {Node | string | number | false | null | undefined | any[]} Child Lists hold children too. */

const SVG = 'http://www.w3.org/2000/svg';
const HANDLERS = /** @type {const} */ ([
  'onclick',
  'onchange',
  'oninput',
  'onsubmit',
  'onkeydown',
  'onblur',
  'onpointerenter',
  'onpointermove',
  'onpointerleave',
  'ontoggle',
]);

/**
 * Makes an element. What begins with `on` is called on events; `true` and `false` are attributes that are there or not.
 * @template {keyof HTMLElementTagNameMap} T
 * @param {T} tag
 * @param {Record<string, unknown>} [properties]
 * @param {Child[]} children
 * @returns {HTMLElementTagNameMap[T]}
 */
export function h(tag, properties = {}, ...children) {
  return filled(document.createElement(tag), properties, children);
}

/**
 * The same for a picture's element.
 * @param {string} tag
 * @param {Record<string, unknown>} [properties]
 * @param {Child[]} children
 */
export function svg(tag, properties = {}, ...children) {
  return filled(document.createElementNS(SVG, tag), properties, children);
}

/**
 * @template {Element} E
 * @param {E} element
 * @param {Record<string, unknown>} properties
 * @param {Child[]} children
 */
function filled(element, properties, children) {
  for (const [name, value] of Object.entries(properties)) {
    if (name.startsWith('on')) Object.assign(element, { [name]: value });
    else if (value === true) element.setAttribute(name, '');
    else if (value !== false && value !== null && value !== undefined) element.setAttribute(name, String(value));
  }
  element.append(...nodes(children));
  return element;
}

/**
 * @param {Child[]} children
 * @returns {Node[]}
 */
function nodes(children) {
  return children.flatMap((child) => {
    if (Array.isArray(child)) return nodes(child);
    if (child === false || child === null || child === undefined || child === '') return [];
    return [child instanceof Node ? child : document.createTextNode(String(child))];
  });
}

/**
 * Gives an element these children. What is the same stays, with its focus, its selection and where it was scrolled to.
 * @param {Element} parent
 * @param {Child[]} children
 */
export function show(parent, ...children) {
  const wanted = nodes(children);
  wanted.forEach((node, at) => {
    const there = parent.childNodes[at];
    if (!there) parent.append(node);
    else if (there !== node && !renew(there, node)) there.replaceWith(node);
  });
  while (parent.childNodes.length > wanted.length) parent.lastChild?.remove();
}

/**
 * Makes a node like another; false: it is of another kind.
 * @param {Node} there
 * @param {Node} wanted
 */
function renew(there, wanted) {
  if (there.nodeName !== wanted.nodeName) return false;
  if (there instanceof Text && wanted instanceof Text) {
    if (there.data !== wanted.data) there.data = wanted.data;
    return true;
  }
  if (!(there instanceof Element && wanted instanceof Element)) return false;
  if (there.getAttribute('data-key') !== wanted.getAttribute('data-key')) return false;
  // An event handler draws such an element.
  if (there.hasAttribute('data-kept') && wanted.hasAttribute('data-kept')) return true;
  for (const { name } of [...there.attributes]) {
    // People open and close details.
    if (!wanted.hasAttribute(name) && name !== 'open') there.removeAttribute(name);
  }
  for (const { name, value } of [...wanted.attributes]) {
    if (there.getAttribute(name) === value) continue;
    there.setAttribute(name, value);
    if (name === 'value' && there instanceof HTMLInputElement && there !== document.activeElement) there.value = value;
  }
  if (there instanceof HTMLElement && wanted instanceof HTMLElement) {
    for (const name of HANDLERS) Object.assign(there, { [name]: wanted[name] });
  }
  if (there instanceof HTMLInputElement && wanted instanceof HTMLInputElement) there.checked = wanted.checked;
  show(there, ...wanted.childNodes);
  if (there instanceof HTMLSelectElement && wanted instanceof HTMLSelectElement) there.value = wanted.value;
  return true;
}

/**
 * A text of somebody else, such as a key: what cannot be seen is shown by its number, and the direction of letters stays inside.
 * @param {string} text
 */
export const foreign = (text) => h('bdi', { class: 'foreign' }, marked(text, false));

/**
 * @param {string} text
 * @param {boolean} hasLines
 * @returns {Child[]}
 */
export function marked(text, hasLines) {
  return parted(text, hasLines).map((part) =>
    'seen' in part ? part.seen : h('span', { class: 'hidden-sign', title: `U+${part.hidden}` }, part.hidden),
  );
}

/**
 * @param {Child} text
 * @param {() => unknown} onclick
 * @param {Record<string, unknown>} [properties]
 */
export const button = (text, onclick, properties = {}) => h('button', { type: 'button', onclick, ...properties }, text);

/**
 * A field with its name.
 * @param {string} name
 * @param {HTMLElement} field
 * @param {string} [about]
 */
export const labelled = (name, field, about = '') =>
  h('label', { class: 'field' }, h('span', {}, name), field, about && h('small', {}, about));

/**
 * A list to choose from.
 * @param {Array<[string, string]>} options Values and names.
 * @param {string} chosen
 * @param {Record<string, unknown>} [properties]
 */
export function choice(options, chosen, properties = {}) {
  const option = (/** @type {[string, string]} */ [value, name]) =>
    h('option', { value, selected: value === chosen }, name);
  return h('select', properties, options.map(option));
}

/**
 * @param {string} selector
 * @returns {HTMLElement}
 */
export function part(selector) {
  const found = document.querySelector(selector);
  if (!(found instanceof HTMLElement)) throw new Error(`the page has no ${selector}`);
  return found;
}
