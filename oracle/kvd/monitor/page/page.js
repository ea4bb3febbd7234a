// Draws status.json (client/survey/survey.h). Whatever comes from there is set as text, never as markup.
"use strict";

const PAUSE_MS = 1000;
const PATIENCE_MS = 8000; // a survey of dead nodes takes three seconds
const VIEWS_MAX = 120;
const GROUPS_PER_BLOCK_MAX = 16; // further groups go beside these, if the window is wide enough
const UNITS = {
  ms: [[86400000, "d"], [3600000, "h"], [60000, "min"], [1000, "s"], [1, "ms"]],
  bytes: [[2 ** 40, "TiB"], [2 ** 30, "GiB"], [2 ** 20, "MiB"], [2 ** 10, "KiB"], [1, "B"]],
};

const views = [];
const byId = (id) => document.getElementById(id);

function element(name, ...children) {
  const made = document.createElement(name);
  made.append(...children);
  return made;
}

function shown(field, value) {
  if (typeof value !== "number") return value ?? "–";
  if (field === "time_us") return new Date(value / 1000).toLocaleString();
  const units = UNITS[field.split("_").pop()] ?? [[1, ""]];
  const [size, unit] = units.find(([least]) => value >= least) ?? units.at(-1);
  const number = value / size;
  return `${number.toLocaleString(undefined, { maximumFractionDigits: number < 10 ? 2 : 0 })} ${unit}`.trim();
}

function table(rows) {
  if (rows.length === 0) return element("small", "none");
  const fields = Object.keys(rows[0]);
  const heads = fields.map((field) => element("th", field.replace(/_(ms|us|bytes)$/, "").replaceAll("_", " ")));
  const lines = rows.map((row) => {
    const line = element("tr", ...fields.map((field) => element("td", shown(field, row[field]))));
    line.classList.toggle("troubled", row.state === "down" || row.leader === null);
    return line;
  });
  return element("table", element("thead", element("tr", ...heads)), element("tbody", ...lines));
}

function styled(className, name, ...children) {
  return Object.assign(element(name, ...children), { className });
}

// A cell whose bar is as long as this group's share of the highest value.
function bar(groups, group, field) {
  const cell = styled("bar", "td", shown(field, group[field]));
  const peak = Math.max(...groups.map((each) => each[field] ?? 0));
  cell.style.setProperty("--share", `${(100 * (group[field] ?? 0)) / (peak || 1)}%`);
  return cell;
}

function replica(group, node) {
  const role = group.replicas.find((each) => each.node === node)?.role;
  if (role === undefined) return element("td");
  const mark = Object.assign(styled(role, "i"), { title: `${role} on node ${node}` });
  mark.setAttribute("role", "img");
  return element("td", mark);
}

function moves(group) {
  const words = [[group.buckets_arriving, "+"], [group.buckets_leaving, "\u2212"]];
  return words.filter(([count]) => count > 0).map(([count, sign]) => sign + count).join(" ");
}

// Groups by nodes, with a bar for each measure that the node reveals.
function picture(view) {
  const groups = view.placement.map((group, i) => ({ ...group, keys: view.tables.groups[i].keys }));
  const nodes = view.tables.nodes;
  const bars = [["keys", "keys"], ["used_bytes", "checkpoint"], ["per_second", "commands/s"]]
    .filter(([field]) => groups.some((group) => group[field] !== undefined));
  const moving = groups.reduce((sum, group) => sum + (group.buckets_leaving ?? 0), 0);
  const head = () => element("tr", element("th", "node"),
    ...nodes.map((node) => styled(node.state, "th", node.node)),
    ...bars.map(([, name]) => styled("bar", "th", name)), ...(moving ? [styled("moves", "th", "buckets")] : []));
  const lines = groups.map((group) => {
    const line = element("tr", element("th", group.group || "oracle"), ...nodes.map((node) => replica(group, node.node)),
      ...bars.map(([field]) => bar(groups, group, field)), ...(moving ? [styled("moves", "td", moves(group))] : []));
    line.classList.toggle("troubled", !group.replicas.some((each) => each.role === "leader"));
    return line;
  });
  const size = Math.ceil(lines.length / Math.ceil(lines.length / GROUPS_PER_BLOCK_MAX));
  const blocks = [];
  while (lines.length > 0) blocks.push(element("table", element("thead", head()), element("tbody", ...lines.splice(0, size))));
  byId("placement").querySelector("div").replaceChildren(...blocks);
  byId("traffic").textContent = [
    view.spanning_share === null ? "" : `${shown("share", 100 * view.spanning_share)} % of commands span partitions`,
    view.oracle_share === null ? "" : `the oracle runs ${shown("share", 100 * view.oracle_share)} %`,
    moving ? `buckets still to move: ${moving}` : "",
  ].filter(Boolean).join("; ");
}

// The line breaks where there is no value.
function plot(figure) {
  const field = figure.dataset.field;
  const peak = Math.max(...views.map((view) => view[field]));
  const span = views.at(-1).time_ms - views[0].time_ms;
  const steps = views.map((view, i) => {
    if (view[field] === null) return "";
    const point = `${(100 * (view.time_ms - views[0].time_ms)) / (span || 1)},${100 - (100 * view[field]) / (peak || 1)}`;
    return i > 0 && views[i - 1][field] !== null ? `L${point}` : `M${point}h0`;
  });
  figure.querySelector("strong").textContent = shown(field, views.at(-1)[field]);
  figure.querySelector("path").setAttribute("d", steps.join(""));
  figure.querySelector("small").textContent = `peak ${shown(field, peak)} in ${Math.round(span / 1000)} s`;
}

function judge(verdict, problems) {
  if (byId("verdict").textContent !== verdict) byId("verdict").textContent = verdict; // else it is read aloud again
  byId("problems").replaceChildren(...problems.map((problem) => element("li", problem)));
  document.body.classList.toggle("troubled", problems.length > 0);
  document.body.classList.toggle("outage", verdict.startsWith("unavailable"));
}

function draw(view) {
  views.push(view);
  views.splice(0, views.length - VIEWS_MAX);
  document.title = `kv ${view.cluster}`;
  byId("cluster").textContent = view.cluster;
  byId("level").textContent = `feature level ${view.level}`;
  if (view.last_backup_us) byId("level").append(`, last backup ${shown("time_us", view.last_backup_us)}`);
  judge(view.verdict, view.problems);
  byId("advice").replaceChildren(...view.advice.map((advice) => element("li", advice)));
  document.querySelectorAll("figure").forEach(plot);
  picture(view);
  for (const [name, rows] of Object.entries(view.tables)) {
    const place = byId(name).querySelector("div");
    const selection = getSelection();
    if (selection.isCollapsed || !place.contains(selection.anchorNode)) place.replaceChildren(table(rows)); // let people copy
  }
}

async function refresh() {
  try {
    const response = await fetch("status.json", { signal: AbortSignal.timeout(PATIENCE_MS) });
    if (!response.ok) throw new Error((await response.text()).trim());
    draw(await response.json());
    document.body.classList.remove("stale");
  } catch (error) {
    judge("no answer", [`The node that serves this page does not answer (${error.message}). Retrying.`]);
    document.body.classList.add("stale");
  }
  setTimeout(refresh, PAUSE_MS);
}

document.querySelectorAll("figure").forEach((figure) => figure.append(byId("plot").content.cloneNode(true)));
refresh();
