// Builds the page. Strings only ever become text nodes, so no key or value can turn into markup.

// A click that follows another this soon and this near is taken for a double click.
const DOUBLE_CLICK_MS = 1000;
const DOUBLE_CLICK_PIXELS = 8;

// Nobody reads a question this fast, so its answer ignores the pointer for this long.
const READING_MS = 600;

/**
 * @template {keyof HTMLElementTagNameMap} Name
 * @param {Name} name
 * @param {Record<string, string>} attributes
 * @param {...(Node | string)} children
 */
export function element(name, attributes, ...children) {
  const made = document.createElement(name);
  for (const [attribute, value] of Object.entries(attributes)) made.setAttribute(attribute, value);
  made.append(...children);
  return made;
}

/** @param {string} id */
export const byId = (id) => /** @type {HTMLInputElement} */ (document.getElementById(id));

/** Return true if the element that had the focus is gone or hidden. */
export const hasLostFocus = () =>
  !(/** @type {HTMLElement} */ (document.activeElement)).offsetParent;

/** @param {...(Node | string)} children */
export const row = (...children) => element('div', {class: 'row'}, ...children);

/** @param {...(Node | string)} children */
export const stack = (...children) => element('div', {class: 'stack'}, ...children);

/** @param {string} text */
export const faint = (text) => element('p', {class: 'faint'}, text);

/** @param {string} text */
export const notice = (text = '') => element('p', {class: 'notice', role: 'status'}, text);

/** An empty one is hidden. */
export const errorLine = (text = '') => element('p', {class: 'error', role: 'alert'}, text);

/** @param {unknown} error */
export const textOfError = (error) => (error instanceof Error ? error.message : String(error));

/**
 * The button ignores clicks while its action runs, but keeps the focus.
 * @param {string} label
 * @param {() => unknown} action
 * @param {{errors?: HTMLElement, style?: string, confirms?: boolean}} [options] `errors` gets the
 *   action's failure; `confirms` is for the answer to a question that has just appeared
 */
export function button(label, action, options = {}) {
  const {errors, style = ''} = options;
  const made = element('button', {type: 'button', class: style}, label);
  if (options.confirms) {
    made.classList.add('early');
    setTimeout(() => made.classList.remove('early'), READING_MS);
  }
  made.onclick = async (event) => {
    if (made.ariaDisabled === 'true' || (made.matches('.early') && event.detail > 0)) return;
    made.ariaDisabled = 'true';
    if (errors) errors.textContent = '';
    try {
      await action();
    } catch (error) {
      if (!errors) throw error;
      errors.textContent = textOfError(error);
      errors.scrollIntoView({block: 'nearest'});
    } finally {
      made.ariaDisabled = null;
    }
  };
  return made;
}

/** Keep a double click from pressing a button that its first half has put under the pointer. */
export function guardDoubleClicks() {
  let last = {time: -Infinity, x: 0, y: 0, target: /** @type {EventTarget | null} */ (null)};
  document.addEventListener('click', (event) => {
    if (event.detail === 0) return; // A key has pressed the button.
    const {timeStamp: time, clientX: x, clientY: y, target} = event;
    const isNear = Math.hypot(x - last.x, y - last.y) < DOUBLE_CLICK_PIXELS;
    const isStray = target instanceof HTMLButtonElement && target !== last.target && isNear &&
      time - last.time < DOUBLE_CLICK_MS;
    last = {time, x, y, target: isStray ? last.target : target};
    if (isStray) event.stopPropagation();
  }, {capture: true});
}

/**
 * Let Enter in a field submit a form, and Escape leave it. A text area needs Ctrl+Enter.
 * @param {HTMLElement} form @param {() => void} submit @param {() => void} leave
 */
export function takeKeys(form, submit, leave) {
  form.onkeydown = (event) => {
    const isField = /** @type {Element} */ (event.target).matches('input, select');
    const submits = event.key === 'Enter' && (isField || event.ctrlKey || event.metaKey);
    if (event.isComposing || event.repeat || !(submits || event.key === 'Escape')) return;
    event.preventDefault();
    (submits ? submit : leave)();
  };
}

/**
 * Keep a form as it is while its write is on the way: nothing can be typed, and nothing cancelled.
 * @template T @param {HTMLElement} form @param {() => Promise<T>} write
 */
export async function holding(form, write) {
  /** @param {boolean} held */
  function hold(held) {
    for (const each of form.querySelectorAll('button')) each.ariaDisabled = held ? 'true' : null;
    for (const each of form.querySelectorAll('option')) each.disabled = held && !each.selected;
    for (const each of form.querySelectorAll('input, textarea')) {
      each.toggleAttribute('readonly', held);
    }
  }
  hold(true);
  try {
    return await write();
  } finally {
    hold(false);
  }
}

/**
 * Resolve after this time, or at once when the signal aborts.
 * @param {number} ms @param {AbortSignal} signal
 * @returns {Promise<void>}
 */
export function pause(ms, signal) {
  return new Promise((resolve) => {
    const timer = setTimeout(end, signal.aborted ? 0 : ms);
    function end() {
      clearTimeout(timer);
      signal.removeEventListener('abort', end);
      resolve();
    }
    signal.addEventListener('abort', end);
  });
}
