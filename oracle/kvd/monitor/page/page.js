// Draws status.json (client/survey/survey.h). Whatever comes from there is set as text, never as markup.
"use strict";

const PAUSE_MS = 1000;
const PATIENCE_MS = 8000; // a survey of dead nodes takes three seconds
const VIEWS_MAX = 120;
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
