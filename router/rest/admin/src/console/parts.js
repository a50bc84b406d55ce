// What all screens share: messages, dialogs and polling.

import { Refusal, session, told } from './api.js';
import { button, h, labelled, part, show } from './dom.js';
import { icon } from './icons.js';
import { iconButton } from './widgets.js';

/** How long a message of success stays. Errors stay until they are closed. */
const MESSAGE_MS = 12000;
let messageTimer = 0;

/**
 * Shows the result of an action, which screen readers announce. An empty text removes the message.
 * @param {string} text
 * @param {boolean} [isFault]
 */
export function say(text, isFault = false) {
  const line = part('#said');
  line.className = isFault ? 'fault' : '';
  const close = iconButton('close', 'Close this message', () => say(''));
  show(line, text && [icon(isFault ? 'critical' : 'good'), h('span', {}, text), close]);
  clearTimeout(messageTimer);
  if (text && !isFault) messageTimer = setTimeout(() => say(''), MESSAGE_MS);
}

/**
 * Does something, and tells why where it fails.
 * @param {() => Promise<unknown>} work
 */
export async function attempt(work) {
  try {
    if (part('#said').className) say('');
    await work();
  } catch (fault) {
    if (!(fault instanceof DOMException && fault.name === 'AbortError')) say(told(fault), true);
  }
  warn();
}

/** @type {Map<() => unknown, string>} What is looked at again and again and cannot be seen now, and why. */
const unseen = new Map();

/** Tells what is not as it should be with the figures. */
export function warn() {
  const partial = [...new Set(session.partial.values())].map(
    (text) => `Only ${text}, so these figures may be incomplete.`,
  );
  const old = [...new Set(unseen.values())].map((text) => `${text}. The figures may be out of date.`);
  show(
    part('#warnings'),
    [...partial, ...old].map((text) => h('p', {}, icon('warning'), text)),
  );
}

/**
 * Asks before something is done. The question stays open, with the reason, while it cannot be done.
 * @param {object} question
 * @param {string} question.title
 * @param {import('./dom.js').Child[]} [question.body]
 * @param {string} [question.action] What the button says.
 * @param {string} [question.typed] What people have to type first.
 * @param {boolean} [question.isDanger]
 * @param {() => Promise<unknown>} [question.work] None: people are only told something.
 * @returns {Promise<boolean>} Whether it was done.
 */
export function ask({ title, body = [], action = 'Close', typed = '', isDanger = false, work }) {
  return new Promise((settle) => {
    let isDone = false;
    const fault = h('p', { class: 'fault', role: 'alert' });
    const agree = h('button', { class: isDanger ? 'main danger' : 'main', disabled: typed !== '' }, action);
    const proof = h('input', {
      autocomplete: 'off',
      oninput: () => {
        agree.disabled = proof.value.trim() !== typed;
      },
    });
    const onsubmit = async (/** @type {Event} */ event) => {
      event.preventDefault();
      agree.disabled = true;
      show(fault);
      try {
        await work?.();
        isDone = true;
        dialog.close();
      } catch (reason) {
        show(fault, told(reason));
        agree.disabled = false;
      }
    };
    /** @type {HTMLFormElement} */
    const form = h(
      'form',
      { onsubmit },
      h('h2', {}, title),
      body,
      typed && labelled(`Type ${typed} to confirm`, proof),
      fault,
      h('p', { class: 'actions' }, work && button('Cancel', () => dialog.close()), agree),
    );
    /** @type {HTMLDialogElement} */
    const dialog = h('dialog', { 'aria-label': title }, form);
    dialog.addEventListener('close', () => {
      dialog.remove();
      settle(isDone);
    });
    document.body.append(dialog);
    dialog.showModal();
  });
}

/** Whether screens keep refreshing their figures after they have loaded them once. */
export const autoRefresh = { isOn: true };

/**
 * Calls `look` at once and then every so many seconds, until the signal is aborted. It does not repeat while the tab is hidden.
 * @param {number} seconds
 * @param {AbortSignal} signal
 * @param {() => Promise<unknown>} look
 * @param {boolean} [ignoresSwitch] Whether it also repeats while auto-refresh is off.
 */
export async function follow(seconds, signal, look, ignoresSwitch = false) {
  for (let isFirst = true; !signal.aborted; isFirst = false) {
    let wait = seconds;
    if (isFirst || (!document.hidden && (autoRefresh.isOn || ignoresSwitch))) {
      try {
        await look();
        unseen.delete(look);
      } catch (fault) {
        if (signal.aborted) break;
        unseen.set(look, told(fault));
        if (fault instanceof Refusal) wait = Math.max(wait, fault.retryAfter);
      }
      warn();
    }
    await sleep(wait * 1000, signal);
  }
  unseen.delete(look);
}

/**
 * @param {number} ms
 * @param {AbortSignal} signal
 */
export const sleep = (ms, signal) =>
  new Promise((done) => {
    const wake = () => {
      clearTimeout(timer);
      signal.removeEventListener('abort', wake);
      done(undefined);
    };
    const timer = setTimeout(wake, ms);
    signal.addEventListener('abort', wake);
  });

/**
 * Copies a text. Browsers allow that to pages only over https or on this machine; others get the text to copy it themselves.
 * @param {string} text
 * @param {string} what
 */
export async function copy(text, what) {
  try {
    await navigator.clipboard.writeText(text);
    say(`${what} copied`);
  } catch {
    const field = h('textarea', { readonly: true, rows: 8 });
    field.value = text;
    const shown = ask({ title: what, body: [field] });
    field.select();
    await shown;
  }
}
