// Draws status.json (client/survey/survey.h). Whatever comes from there is set as text, never as markup.
'use strict';

const PAUSE_MS = 1000;
const PATIENCE_MS = 10000; // a survey takes up to seven seconds when a node has just fallen silent
const VIEWS_MAX = 120;
const GROUPS_PER_BLOCK_MAX = 16; // further groups go beside these, if the window is wide enough
/** @type {Record<string, [number, string][]>} */
const UNITS = {
  ms: [[86400000, 'd'], [3600000, 'h'], [60000, 'min'], [1000, 's'], [1, 'ms']],
  bytes: [[2 ** 40, 'TiB'], [2 ** 30, 'GiB'], [2 ** 20, 'MiB'], [2 ** 10, 'KiB'], [1, 'B']],
};

/** @typedef {Record<string, any>} Row has fields that the page finds by their names */
/** @typedef {Row & {replicas: {node: number, role: string}[]}} Group */
/** @typedef {Row & {placement: Group[], tables: Record<string, Row[]>, gaps: Record<string, string>, problems: string[], advice: string[]}} View */

/** @type {View[]} */
const views = [];

// index.html has every element that these two functions look for.
/** @param {string} id */
function byId(id) {
  return /** @type {HTMLElement} */ (document.getElementById(id));
}

/** @param {Element} parent @param {string} name */
function within(parent, name) {
  return /** @type {Element} */ (parent.querySelector(name));
}

/** @param {string} name @param {(Node | string)[]} children */
function element(name, ...children) {
  const made = document.createElement(name);
  made.append(...children);
  return made;
}

/** @param {string} field @param {number | string | null | undefined} value */
function shown(field, value) {
  if (field === 'key' && typeof value === 'string') return value.replace(/^ +| +$/g, (spaces) => '\\x20'.repeat(spaces.length));
  if (typeof value !== 'number') return value ?? '–';
  if (field === 'time_us') return new Date(value / 1000).toLocaleString();
  const units = UNITS[field.split('_').pop() ?? ''] ?? [[1, '']];
  const [size, unit] = units.find(([least]) => value >= least) ?? units[units.length - 1];
  const number = value / size;
  return `${number.toLocaleString(undefined, { maximumFractionDigits: number < 10 ? 2 : 0 })} ${unit}`.trim();
}

/** @param {Row[]} rows */
function table(rows) {
  const fields = Object.keys(rows[0]);
  const heads = fields.map((field) => element('th', field.replace(/_(ms|us|bytes)$/, '').replaceAll('_', ' ')));
  const lines = rows.map((row) => {
    const line = element('tr', ...fields.map((field) => element('td', shown(field, row[field]))));
    line.classList.toggle('troubled', row.state === 'down' || row.leader === null);
    return line;
  });
  return element('table', element('thead', element('tr', ...heads)), element('tbody', ...lines));
}

// A node forgets these rows when it restarts, so "none" is only certain since the last start.
/** @param {string} name @param {Row[]} nodes */
function noneOf(name, nodes) {
  if (!['procedures', 'slow'].includes(name) || nodes.length === 0) return 'none';
  const last = nodes.reduce((a, b) => (b.uptime_ms < a.uptime_ms ? b : a));
  return `none since node ${last.node} last started`;
}

// An empty table means "none" only if all who could know of a row have answered.
/** @param {Row[]} rows @param {string | undefined} gap @param {string} none */
function tableWithGap(rows, gap, none) {
  if (rows.length === 0) return [element('small', gap ?? none)];
  return gap ? [table(rows), element('small', gap)] : [table(rows)];
}

/** @param {string} className @param {string} name @param {(Node | string)[]} children */
function styled(className, name, ...children) {
  return Object.assign(element(name, ...children), { className });
}

// A cell whose bar is as long as this group's share of the highest value.
/** @param {Group[]} groups @param {Group} group @param {string} field */
function bar(groups, group, field) {
  const cell = styled('bar', 'td', shown(field, group[field]));
  const peak = Math.max(...groups.map((each) => each[field] ?? 0));
  cell.style.setProperty('--share', `${(100 * (group[field] ?? 0)) / (peak || 1)}%`);
  return cell;
}

/** @param {Group} group @param {number} node */
function replica(group, node) {
  const role = group.replicas.find((each) => each.node === node)?.role;
  if (role === undefined) return element('td');
  const mark = Object.assign(styled(role, 'i'), { title: `${role} on node ${node}` });
  mark.setAttribute('role', 'img');
  return element('td', mark);
}

/** @param {Group} group */
function moves(group) {
  const words = [[group.buckets_arriving, '+'], [group.buckets_leaving, '\u2212']];
  return words.filter(([count]) => count > 0).map(([count, sign]) => sign + count).join(' ');
}

/** @param {Group} group */
function labelOf(group) {
  return group.retired ? `${group.group} (retired)` : `${group.group || 'oracle'}`;
}

// Groups by nodes, with a bar for each measure that the node reveals.
/** @param {View} view */
function picture(view) {
  /** @type {Group[]} */
  const groups = view.placement.map((group, i) => ({ ...group, keys: view.tables.groups[i].keys }));
  const nodes = view.tables.nodes;
  const bars = [['keys', 'keys'], ['used_bytes', 'checkpoint on disk'], ['per_second', 'requests/s']]
    .filter(([field]) => groups.some((group) => group[field] !== undefined));
  const moving = groups.reduce((sum, group) => sum + (group.buckets_leaving ?? 0), 0);
  const head = () => element('tr', element('th', 'node'),
    ...nodes.map((node) => styled(node.state, 'th', node.node)),
    ...bars.map(([, name]) => styled('bar', 'th', name)), ...(moving ? [styled('moves', 'th', 'buckets')] : []));
  const lines = groups.map((group) => {
    const line = element('tr', element('th', labelOf(group)), ...nodes.map((node) => replica(group, node.node)),
      ...bars.map(([field]) => bar(groups, group, field)), ...(moving ? [styled('moves', 'td', moves(group))] : []));
    line.classList.toggle('troubled', !group.replicas.some((each) => each.role === 'leader'));
    return line;
  });
  const size = Math.ceil(lines.length / Math.ceil(lines.length / GROUPS_PER_BLOCK_MAX));
  const blocks = [];
  while (lines.length > 0) blocks.push(element('table', element('thead', head()), element('tbody', ...lines.splice(0, size))));
  setTables('placement', blocks);
  byId('traffic').textContent = [
    view.spanning_share === null ? '' : `${shown('share', 100 * view.spanning_share)} % of commands span partitions`,
    view.oracle_share === null ? '' : `the oracle runs ${shown('share', 100 * view.oracle_share)} %`,
    moving ? `buckets still to move: ${moving}` : '',
  ].filter(Boolean).join('; ');
  setText('plan', view.last_plan ? `The planner's last ${view.last_plan}.` : '');
}

// The line breaks where there is no value.
/** @param {HTMLElement} figure */
function plot(figure) {
  const field = /** @type {string} */ (figure.dataset.field);
  const latest = views[views.length - 1];
  const peak = Math.max(...views.map((view) => view[field]));
  const span = latest.time_ms - views[0].time_ms;
  const steps = views.map((view, i) => {
    if (view[field] === null) return '';
    const point = `${(100 * (view.time_ms - views[0].time_ms)) / (span || 1)},${100 - (100 * view[field]) / (peak || 1)}`;
    return i > 0 && views[i - 1][field] !== null ? `L${point}` : `M${point}h0`;
  });
  within(figure, 'strong').textContent = shown(field, latest[field]);
  within(figure, 'path').setAttribute('d', steps.join(''));
  within(figure, 'small').textContent = `peak ${shown(field, peak)} in ${Math.round(span / 1000)} s`;
}

// Equal text stays in place, so that it stays selected, and is not read aloud again.
/** @param {string} id @param {string} text */
function setText(id, text) {
  if (byId(id).textContent !== text) byId(id).textContent = text;
}

/** @param {string} id @param {string[]} texts */
function setItems(id, texts) {
  const list = byId(id);
  for (const item of [...list.children]) if (!texts.includes(item.textContent ?? '')) item.remove();
  texts.forEach((text, i) => {
    if (list.children[i]?.textContent !== text) list.insertBefore(element('li', text), list.children[i] ?? null);
  });
  while (list.children.length > texts.length) list.lastChild?.remove();
}

// People may want to copy from a table whose numbers keep changing. A selection begins when the
// mouse is pressed, although it is empty until the mouse moves.
/** @param {string} id @param {HTMLElement[]} tables */
function setTables(id, tables) {
  const place = within(byId(id), 'div');
  const selection = getSelection();
  const isSelected = selection !== null && !selection.isCollapsed && selection.getRangeAt(0).intersectsNode(place);
  place.classList.toggle('paused', isSelected);
  if (!isSelected && !byId(id).matches(':active')) place.replaceChildren(...tables);
}

/** @param {string} verdict @param {string[]} problems */
function judge(verdict, problems) {
  setText('verdict', verdict);
  setItems('problems', problems);
  document.title = `${verdict === 'serving' ? '' : `${verdict} – `}kv ${byId('cluster').textContent}`;
  document.body.classList.toggle('troubled', problems.length > 0);
  document.body.classList.toggle('outage', verdict.startsWith('unavailable'));
}

/** @param {View} view */
function draw(view) {
  views.push(view);
  views.splice(0, views.length - VIEWS_MAX);
  const backup = view.last_backup_us ? `, last backup ${shown('time_us', view.last_backup_us)}` : '';
  setText('cluster', view.cluster);
  setText('level', `feature level ${view.level}${backup}`);
  judge(view.verdict, view.problems);
  setItems('advice', view.advice);
  document.querySelectorAll('figure').forEach(plot);
  picture(view);
  for (const [name, rows] of Object.entries(view.tables)) {
    setTables(name, tableWithGap(rows, view.gaps[name], noneOf(name, view.tables.nodes)));
  }
}

async function refresh() {
  try {
    const signal = AbortSignal.timeout(PATIENCE_MS);
    const response = await fetch('status.json', { signal });
    if (!response.ok) throw new Error((await response.text()).trim());
    draw(await response.json());
    document.body.classList.remove('stale');
  } catch (error) {
    const { message } = /** @type {Error} */ (error);
    judge('no answer', [`The node that serves this page does not answer (${message}). ` +
      'Run kvctl doctor, or open the page of another node. Retrying.']);
    document.body.classList.add('stale');
  }
  setTimeout(refresh, PAUSE_MS);
}

const template = /** @type {HTMLTemplateElement} */ (byId('plot'));
document.querySelectorAll('figure').forEach((figure) => figure.append(template.content.cloneNode(true)));
refresh();
