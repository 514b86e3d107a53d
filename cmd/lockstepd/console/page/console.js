/* Shows console.json, which this node makes, and asks for it again while the page is visible. The page builds elements, and
   never HTML from text: keys and commands come from strangers. */

const CHART_MINUTES = [3, 6, 15], ASK_MS = 2000, EVENTS_SHOWN = 20;
const page = document.getElementById("page"), news = document.getElementById("news");
const state = { data: null, before: null, refused: null, error: "", heard: 0, moment: null, copied: "", host: "" };

/* --- Elements --- */

const SVG = new Set(["svg", "path", "rect", "line", "circle"]);
function el(tag, properties, ...children) {
  const element = SVG.has(tag) ? document.createElementNS("http://www.w3.org/2000/svg", tag) : document.createElement(tag);
  for (const [name, value] of Object.entries(properties ?? {})) {
    if (value !== null && value !== undefined && value !== false) element.setAttribute(name, value === true ? "" : value);
  }
  element.append(...children.flat(3).filter(child => child !== null && child !== undefined && child !== ""));
  return element;
}

/* Make `old` like `made`, and keep what is equal: so focus, selection and scrolling stay where they are. */
function renew(old, made) {
  if (old.nodeType !== made.nodeType || old.nodeName !== made.nodeName) {
    old.replaceWith(made);
    return;
  }
  if (old.nodeType === Node.TEXT_NODE) {
    if (old.data !== made.data) old.data = made.data;
    return;
  }
  for (const { name } of [...old.attributes]) if (!made.hasAttribute(name)) old.removeAttribute(name);
  for (const { name, value } of made.attributes) if (old.getAttribute(name) !== value) old.setAttribute(name, value);
  if (old.nodeName === "INPUT" && old.type === "range" && old !== document.activeElement) old.value = made.getAttribute("value");
  const now = [...old.childNodes], next = [...made.childNodes];
  next.forEach((child, i) => i < now.length ? renew(now[i], child) : old.append(child));
  now.slice(next.length).forEach(child => child.remove());
}

/* --- Numbers and times --- */

const unknown = value => value === null || value === undefined;
function short(value) {
  if (unknown(value)) return "–";
  const [size, unit] = value >= 1e9 ? [1e9, "G"] : value >= 1e6 ? [1e6, "M"] : value >= 1e4 ? [1e3, "k"] : [1, ""];
  return size === 1 ? Math.round(value).toLocaleString("en") : (value / size).toFixed(value / size >= 100 ? 0 : 1) + unit;
}
function bytes(value) {
  if (unknown(value)) return "–";
  const units = ["B", "KiB", "MiB", "GiB", "TiB"];
  let i = 0;
  for (; value >= 1000 && i < units.length - 1; i++) value /= 1024;
  return `${value >= 100 || i === 0 ? Math.round(value) : value.toFixed(1)} ${units[i]}`;
}
function micros(us) {
  if (unknown(us) || us === 0) return ["–", ""];
  const ms = us / 1000;
  return ms >= 1000 ? [(ms / 1000).toFixed(1), "s"] : [ms >= 100 ? ms.toFixed(0) : ms >= 10 ? ms.toFixed(1) : ms.toFixed(2), "ms"];
}
function span(s) {
  if (unknown(s)) return "–";
  return s < 120 ? `${Math.round(s)} s` : s < 7200 ? `${Math.round(s / 60)} min` : s < 172800 ? `${Math.round(s / 3600)} h`
    : `${Math.round(s / 86400)} days`;
}
function clock(time_s) {
  const time = new Date(time_s * 1000), old = state.data.time_s - time_s > 43200;
  return old ? time.toLocaleString("en-GB", { weekday: "short", day: "numeric", month: "short", hour: "2-digit", minute: "2-digit" })
    : time.toLocaleTimeString("en-GB");
}

const version = number => `${Math.floor(number / 1e6)}.${Math.floor(number / 1e3) % 1e3}.${number % 1e3}`;

/* --- One cluster --- */

const node_name = (id, part) => part.name ? `${id}.${part.name}` : `${id}`;
const host_of = node => node.host.includes(":") ? `[${node.host}]` : node.host;

/* The document with the nodes, groups and events of all shards. Each of them gets its shard as `part`. */
function unite(data) {
  const own = { ...data, name: data.shard_name, number: data.shard, checked: true };
  const parts = [own, ...(data.other_shards ?? []).map(shard => ({ ...shard.view, ...shard }))].sort((a, b) => a.number - b.number);
  const all = list => parts.flatMap(part => (part[list] ?? []).map(item => Object.assign(item, { part })));
  const events = all("events").filter(event => !event.shard || event.part === own); // every shard notices the loss of another one
  const known_s = Math.max(0, ...all("nodes").map(node => node.history?.requests.length ?? 0)) * data.point_s;
  const minutes = CHART_MINUTES.find(length => length * 60 >= known_s) ?? CHART_MINUTES.at(-1);
  return { ...data, parts, minutes, points: minutes * 60 / data.point_s, name: node_name(data.node, own), self: own.nodes.find(node => node.id === data.node),
    nodes: all("nodes"), groups: all("groups"), spares: all("spares"), events: events.sort((a, b) => b.time_s - a.time_s) };
}

/* --- Charts --- */

/* One series for several nodes. */
function merged(nodes, figure, merge) {
  return Array.from({ length: state.data.points }, (_, i) => {
    const values = nodes.map(node => node.history?.[figure] ?? []).map(series => series[i - state.data.points + series.length])
      .filter(value => !unknown(value));
    return values.length ? values.reduce(merge) : null;
  });
}
const slowest = (nodes, figure) => merged(nodes, figure, most).map(value => value || null); // 0: there were no requests
const add = (a, b) => a + b, most = (a, b) => Math.max(a, b);

/* A round number, at least `value`, whose half is round, too. */
function axis_top(value) {
  const unit = 10 ** Math.floor(Math.log10(Math.max(2, value)));
  return [2, 4, 6, 8, 10].map(step => step * unit).find(top => top >= value);
}

const time_tick = us => us >= 1e6 ? `${us / 1e6} s` : `${us / 1000} ms`;
const time_axis = data => axis("times", [`−${data.minutes} min`, `−${data.minutes * 2 / 3}`, `−${data.minutes / 3}`, "now"]);

function chart(series, label, kind, form) {
  const known = series.filter(value => value !== null);
  const top = axis_top(Math.max(0, ...known) || (form === micros ? 2000 : 0));
  const tick = value => form !== micros ? short(value).replace(".0", "") : time_tick(value);
  let line = "", area = "", from = null;
  const close = i => { if (from !== null) area += `L${i} 30L${from} 30Z`; from = null; };
  series.forEach((value, i) => {
    if (value === null) return close(i - 1);
    const at = `${i} ${(30 - 30 * value / top).toFixed(1)}`;
    line += (from === null ? "M" : "L") + at;
    area += (from === null ? "M" : "L") + at;
    from ??= i;
  });
  close(state.data.points - 1);
  const moment = state.moment, data = state.data;
  const marks = data.events.filter(event => ["down", "leaderless", "shard-down"].includes(event.kind))
    .map(event => state.data.points - 1 - Math.round((data.time_s - event.time_s) / data.point_s)).filter(at => at >= 0);
  return el("div", { class: `chart ${kind}` },
    axis("values", [tick(top), tick(top / 2), "0"]),
    el("svg", { viewBox: `0 0 ${state.data.points - 1} 30`, preserveAspectRatio: "none", role: "img", "aria-label":
      known.length ? `${label}, last ${data.minutes} minutes: from ${tick(Math.min(...known))} to ${tick(Math.max(...known))}` : `${label}: no data` },
      el("path", { class: "grid", d: `M0 0H${state.data.points - 1}M0 15H${state.data.points - 1}` }),
      kind === "errors" && !Math.max(0, ...known) ? null : [el("path", { class: "area", d: area }), el("path", { class: "line", d: line })],
      [...new Set(marks)].map(at => el("line", { class: "event", x1: at, x2: at, y1: 0, y2: 30 })),
      moment !== null && el("line", { class: "then", x1: moment, x2: moment, y1: 0, y2: 30 }) || null),
    time_axis(data));
}
const axis = (kind, ticks) => el("div", { class: `axis ${kind}`, "aria-hidden": "true" }, ticks.map(text => el("span", null, text)));

function curve(name, series, now, form, kind = "", title = "") {
  const [value, unit] = form(state.moment === null ? now : series[state.moment]);
  return el("div", { class: "curve", title }, el("span", null, name),
    el("span", null, el("b", { class: kind === "errors" && value !== "0" && value !== "–" ? "bad" : "" }, value), " ",
      el("small", null, unit)), chart(series, name, kind, form));
}

function place(name, nodes) {
  const live = nodes.filter(node => node.now), now = (figure, merge) => live.length ? live.map(node => node.now[figure]).reduce(merge) : null;
  const failed = merged(nodes, "failed", add);
  return el("div", { class: "sheet place" },
    el("h3", null, name, live.length ? el("small", { class: "faint" }, `${short(now("clients", add))} clients`)
      : el("small", { class: "bad" }, "✕ no answer")),
    curve("Requests", merged(nodes, "requests", add), now("requests", add), value => [short(value), "/s"], "",
      "Commands that clients have sent to these nodes"),
    curve("Failed", failed, live.length ? failed[state.data.points - 1] ?? 0 : null, value => [short(value), "in 10 s"], "errors",
      "Commands that were refused or not answered in time: -CLUSTERDOWN, -TRYAGAIN, -UNKNOWN, -OOM, -NOSPACE"),
    curve("Reads p99", slowest(nodes, "read_us"), now("read_us", most), micros, "", "99 of 100 reads took less, at the slowest node"),
    curve("Writes p99", slowest(nodes, "write_us"), now("write_us", most), micros, "", "99 of 100 writes took less, at the slowest node"));
}

/* From the bottom of the stack to its top. */
const PHASES = { queue: "Waiting for earlier requests", forwarding: "On the way to the leader or to another shard, and back",
  disk: "The leader writes its log", quorum: "Waiting for other replicas, or for an election",
  locks: "Waiting for a transaction across shards, or for a move of keys", execution: "The command or script runs",
  scratch: "Waiting for the scratch disk of tiering" };

/* One stacked bar for each point. The legend is of the chosen point, or else of the newest one with requests. */
function phases(data) {
  const tiers = data.nodes.some(node => node.now?.tier_capacity);
  const names = Object.keys(PHASES).filter(name => tiers || name !== "scratch"), timed = merged(data.nodes, "timed", add), last = data.points - 1;
  const means = names.map(name => merged(data.nodes, `${name}_us`, add).map((us, i) => timed[i] ? us / timed[i] : 0));
  const below = (phase, i) => means.slice(0, phase).reduce((sum, series) => sum + series[i], 0);
  const totals = timed.map((_, i) => below(names.length, i)), top = axis_top(Math.max(...totals) || 2000);
  const y = us => (30 - 30 * us / top).toFixed(2), at = state.moment ?? timed.findLastIndex(Boolean);
  const bars = phase => means[phase].map((us, i) => !us ? ""
    : `M${Math.max(0, i - 0.45)} ${y(below(phase, i))}H${Math.min(last, i + 0.45)}V${y(below(phase + 1, i))}H${Math.max(0, i - 0.45)}Z`).join("");
  const time = us => us > 0 && us < 10 ? `${us.toFixed(1)} µs` : micros(us).join(" ");
  return section("Latency by phase", "mean of all requests; lockstep trace shows the slowest", el("div", { class: "sheet phases" },
    el("div", { class: "chart" }, axis("values", [time_tick(top), time_tick(top / 2), "0"]),
      el("svg", { viewBox: `0 0 ${last} 30`, preserveAspectRatio: "none", role: "img",
        "aria-label": `Mean latency by phase, last ${data.minutes} minutes: ${timed.some(Boolean) ? `up to ${time(Math.max(...totals))}` : "no data"}` },
        el("path", { class: "grid", d: `M0 0H${last}M0 15H${last}` }),
        names.map((name, phase) => el("path", { class: `phase ${name}`, d: bars(phase) })),
        state.moment === null ? null : el("line", { class: "then", x1: at, x2: at, y1: 0, y2: 30 })),
      time_axis(data)),
    el("ul", null, names.map((name, phase) => el("li", { title: PHASES[name] },
      el("i", { class: `phase ${name}` }), name, el("b", null, time(means[phase][at])))).reverse())));
}

/* Percentages of maxmemory, evenly spaced on a logarithmic axis. Every second one has a label. */
const SIZES = [25, 35, 50, 71, 100, 141, 200, 283, 400], SIZE_NAMES = ["¼ ×", "½ ×", "now", "2 ×", "4 ×"];

function sizing(data) {
  const sum = name => data.nodes.map(node => node.now?.[name] ?? 0).reduce(add, 0), last = SIZES.length - 1;
  if (!sum("reads")) return null;
  const ratios = SIZES.map(size => sum(`hits_${size}`) / sum("reads")), percent = i => `${(100 * ratios[2 * i]).toFixed(1)} %`;
  const limits = [...new Set(data.groups.filter(group => !group.copy).map(group => group.memory_max))];
  const labels = SIZE_NAMES.map((name, i) => limits.length === 1 ? bytes(limits[0] * SIZES[2 * i] / 100) : name);
  const line = ratios.map((ratio, i) => `${i ? "L" : "M"}${i} ${(30 - 30 * ratio).toFixed(2)}`).join("");
  return section("Hit ratio by maxmemory", "expected for the recent reads of all nodes", el("div", { class: "sheet sizing" },
    el("div", { class: "chart" }, axis("values", ["100 %", "50 %", "0"]),
      el("svg", { viewBox: `0 0 ${last} 30`, preserveAspectRatio: "none", role: "img",
        "aria-label": `Expected hit ratio: ${percent(1)} with half the memory, ${percent(2)} now, ${percent(3)} with twice the memory` },
        el("path", { class: "grid", d: `M0 0H${last}M0 15H${last}` }),
        el("path", { class: "area", d: `${line}V30H0Z` }), el("path", { class: "line", d: line }),
        el("line", { class: "event", x1: last / 2, x2: last / 2, y1: 0, y2: 30 })),
      axis("times", labels)),
    el("ul", null, SIZE_NAMES.map((name, i) => el("li", null, labels[i],
      labels[i] === name ? null : el("small", { class: "faint" }, name), el("b", null, percent(i)))).reverse())));
}

/* --- The answer --- */

const SIGNS = {
  good: () => [el("circle", { cx: 15, cy: 15, r: 13, fill: "none", stroke: "currentColor", "stroke-width": 2.5 }),
    el("path", { d: "M9 15.5l4.2 4.2L21.5 11", fill: "none", stroke: "currentColor", "stroke-width": 3 })],
  warn: () => [el("path", { d: "M15 3L28 26H2Z", fill: "none", stroke: "currentColor", "stroke-width": 2.5, "stroke-linejoin": "round" }),
    el("path", { d: "M15 11v7M15 20.5v2.8", stroke: "currentColor", "stroke-width": 3 })],
  bad: () => [el("path", { d: "M10 2h10l8 8v10l-8 8H10l-8-8V10Z", fill: "currentColor" }),
    el("path", { d: "M10.5 10.5l9 9M19.5 10.5l-9 9", stroke: "#fff", "stroke-width": 3 })],
};

const is_stale = () => Date.now() - state.heard >= 6000;

/* What stands in the tab, in the largest letters, and is read out: do clients get what they ask for, and what is wrong? */
function verdict(data) {
  const worst = data.warnings[0];
  if (is_stale()) return { kind: "warn", title: `This page is out of date: node ${data.name} does not answer.` };
  if (!worst) return data.health === "ok" ? { kind: "good", title: "Clients are served. All is well." } : { kind: "warn", title: "Not all nodes have been checked yet." };
  if (data.warnings.some(warning => warning.hurts)) return { kind: "bad", title: `Clients get errors. ${worst.title}` };
  return { kind: worst.severity === "critical" ? "bad" : "warn", title: (data.parts.every(part => part.checked) ? "Clients are served. " : "") + worst.title };
}
function tolerance(data) {
  const single = data.parts.find(part => part.nodes.length === 1);
  if (single) return `${single.name ? `Shard ${single.name}` : "This cluster"} has a single node: a backup is its only other copy.`;
  if (data.parts.some(part => !part.groups.length) || data.groups.some(group => group.survives === "nothing")) return "";
  return data.groups.every(group => group.survives === "region" || group.name.endsWith("+")) ? "Any one region may fail." : "Any one node may fail.";
}
function facts(data) {
  const up = data.nodes.filter(node => node.up).length, series = merged(data.nodes, "failed", add).filter(value => value !== null);
  const failed = series.reduce(add, 0), time = span(series.length * data.point_s), complete = data.parts.every(part => part.groups.length);
  const versions = [...new Set(data.nodes.filter(node => node.now).map(node => node.now.version))].sort((a, b) => a - b);
  return [data.nodes.length > 1 && `${up} of ${data.nodes.length} nodes${data.parts.length > 1 ? ` in ${data.parts.length} shards` : ""} answer.`,
    series.length > 0 && (failed ? `${short(failed)} requests have failed in the last ${time}.` : complete && `No request has failed in the last ${time}.`),
    tolerance(data), versions.length > 1 && `The nodes run different versions: ${versions.map(version).join(", ")}.`].filter(Boolean).join(" ");
}

function command(step) {
  const text = step.command.replace(/\bHOST\b/g, state.host || "HOST");
  return el("div", { class: "type" },
    el("div", null, step.host && el("small", null, `on ${step.host}`), el("code", null, text)),
    el("button", { type: "button", "data-copy": text, "aria-label": `Copy: ${text}` }, state.copied === text ? "Copied" : "Copy"));
}
/* Steps without a text belong to the one before. */
function steps(warning) {
  const items = [];
  for (const step of warning.steps) {
    if (step.text || !items.length) items.push({ text: step.text, steps: [] });
    items.at(-1).steps.push(step);
  }
  return el("ol", null, items.map(item => el("li", null,
    el("div", null, item.text, item.steps.some(step => /\bHOST\b/.test(step.command)) && el("label", { class: "faint" }, "Address of the new host: ",
      el("input", { id: "host", value: state.host, placeholder: "10.0.0.4", autocapitalize: "none", spellcheck: "false" })) || null),
    el("div", null, item.steps.filter(step => step.command).map(command)))));
}
function answer(data) {
  const { kind, title } = verdict(data), [worst, ...others] = data.warnings;
  return [el("div", { class: `answer ${kind}-level` },
    el("h1", null, el("svg", { viewBox: "0 0 30 30", class: kind, "aria-hidden": "true" }, SIGNS[kind]()), el("span", null, title)),
    worst?.text && el("p", null, worst.text), is_stale() ? null : el("p", { class: "faint" }, facts(data)), worst?.steps.length ? steps(worst) : null),
  others.map(warning => el("div", { class: `answer further ${warning.severity === "critical" ? "bad" : "warn"}-level` },
    el("h3", null, el("span", { class: warning.severity === "critical" ? "bad" : "warn" }, warning.severity === "critical" ? "✕ " : "▲ "), warning.title),
    warning.text && el("p", null, warning.text), warning.steps.length ? steps(warning) : null)),
  data.warnings_total > data.warnings.length ? el("p", { class: "none" }, `${data.warnings_total - data.warnings.length} more warnings are not shown.`) : null];
}

/* --- Tables --- */

/* Columns: [heading, class, whether a phone shows the heading in each cell]. */
function table(columns, rows, empty, folds = true) {
  if (!rows.length) return el("div", { class: "sheet none" }, empty);
  return el("div", { class: "sheet" }, el("table", { class: folds ? "folds" : "", role: "table" },
    el("thead", null, el("tr", { role: "row" }, columns.map(([name, kind]) => el("th", { class: kind, role: "columnheader", scope: "col" }, name)))),
    el("tbody", null, rows.map(row => el("tr", { role: "row" }, row.map((cell, i) =>
      el("td", { class: columns[i][1], role: "cell", "data-head": columns[i][2] ? columns[i][0] : null }, cell)))))));
}
const section = (title, note, ...content) => el("section", null, el("header", null, el("h2", null, title), el("span", { class: "faint" }, note)), content);

function level(part, whole, warns = true) {
  const share = whole ? Math.min(1, part / whole) : 0;
  return el("svg", { class: `level ${warns && share >= .9 ? "full" : ""}`, viewBox: "0 0 100 4", preserveAspectRatio: "none", "aria-hidden": "true" },
    el("rect", { width: share * 100, height: 4 }));
}

function address(node, data) {
  const host = host_of(node), text = `${host}:${node.port}`;
  if (!node.now?.health_port || node === data.self) return text;
  return el("a", { href: `http${node.now.https ? "s" : ""}://${host}:${node.now.health_port}/`, title: `The console of node ${node_name(node.id, node.part)}` }, text);
}
function role(node) {
  if (!node.up) return el("span", { class: "badge bad" }, `✕ down ${span(node.silent_s)}`);
  if (!node.part.groups.length) return el("span", { class: "badge" }, "not known");
  const leads = node.part.groups.filter(group => group.leader === node.id), votes = node.part.groups.some(group => group.voters.includes(node.id));
  if (leads.length) return leads.map(group => el("span", { class: "badge leader" }, group.name ? `leads ${group.name}` : "leader"));
  return el("span", { class: "badge" }, node.now?.troubles & 16 ? "loading" : votes ? "follower" : "learner");
}
const REPAIRS = [null, "healing", "repairing", "repair waits", "repair stuck", "conflict"];
function files(now) {
  const scrub = unknown(now.scrub_age_s) ? "–" : `${span(now.scrub_age_s)} ago`;
  const damage = REPAIRS[now.repair] ?? (now.damaged_files ? `${now.damaged_files} damaged` : now.recent_repairs ? "repaired" : null);
  return damage ? el("span", null, el("span", { class: "warn" }, `▲ ${damage}`), " ", scrub) : scrub;
}
function disk({ disk_free, disk_total }) {
  if (!disk_total) return "–";
  const used = disk_total - disk_free;
  return [`${Math.floor(100 * used / disk_total)} % `, el("small", null, `(${bytes(disk_free)} free)`), level(used, disk_total)];
}
function labels(node) {
  return [node.region, node.zone, node.host_name !== node.host && node.host_name].filter(Boolean).map(label => `${label} `).join("");
}
function nodes(data) {
  const regions = data.nodes.some(node => node.region);
  const rows = data.nodes.map(node => {
    const now = node.now, head = [el("b", null, node_name(node.id, node.part)), " ", el("small", null, labels(node), address(node, data))];
    if (!now) return [head, role(node), ...Array(10).fill("")];
    const [wait, unit] = micros(now.sync_us);
    return [head, role(node), short(now.requests), short(now.clients), `${Math.round(now.busy / 10)} %`,
      [bytes(now.resident), level(now.resident, now.memory_limit)], disk(now),
      `${wait} ${unit}`, unknown(now.age_ms) ? "–" : now.age_ms < 1000 ? el("span", { class: "calm" }, "none") : span(now.age_ms / 1000), files(now), span(now.uptime_s), version(now.version)];
  });
  const spares = data.spares.map(spare => [el("small", null, regions ? `${spare.region} ` : "", `${host_of(spare)}:${spare.port}`),
    el("span", { class: "badge" }, spare.part.name ? `spare of ${spare.part.name}` : "spare"), ...Array(10).fill("")]);
  return table([["Node", "two"], ["Role", ""], ["Requests/s", "number", 1], ["Clients", "number", 1], ["CPU", "number", 1], ["RSS", "number", 1],
    ["Disk used", "number", 1], ["Log write", "number", 1], ["Lag", "number behind", 1], ["Scrubbed", "number", 1], ["Uptime", "number", 1], ["Version", "number", 1]],
    [...rows, ...spares], "This node is no member of a cluster yet.");
}

const SURVIVES = { nothing: "no further failure", node: "loss of one node", nodes: "loss of two nodes", region: "loss of any region" };
function groups(data) {
  const weak = group => group.survives === "nothing" && group.part.nodes.length > 1;
  return table([["Keys of", ""], ["Leader", "", 1], ["Voters", "", 1], ["Keys", "number", 1], ["Data", "number", 1], ["Tolerates", "last", 1]], data.groups.filter(group => !group.copy).map(group => [
    [el("b", null, [group.part.name, group.name].filter(Boolean).join(" / ") || "all"), group.home && group.home !== group.name ? el("small", null, group.name === data.merge?.group ? " merge prefixes" : ` at home in ${group.home}`) : ""],
    group.leader ? `node ${node_name(group.leader, group.part)}` : el("span", { class: "bad" }, "✕ none"),
    group.voters.map(id => el("span", { class: `badge ${id === group.leader ? "leader" : group.part.nodes.find(node => node.id === id)?.up ? "" : "bad gone"}` },
      node_name(id, group.part))),
    short(group.keys), [`${bytes(group.memory)} of ${bytes(group.memory_max)}`, level(group.memory, group.memory_max)],
    el("span", { class: weak(group) ? "warn" : "" }, weak(group) ? "▲ " : "", SURVIVES[group.survives])]), "");
}

function tiering(data) {
  const all = data.nodes.filter(node => node.now?.tier_capacity);
  if (!all.length) return null;
  return section("Tiering", "cold values are in each node's scratch file", table([["Node", ""], ["Cold keys", "number", 1],
    ["Cold values", "number", 1], ["File", "number", 1], ["From disk", "number", 1], ["Disk read", "number", 1]],
    all.map(({ id, part, now }) => [el("b", null, node_name(id, part)), short(now.cold_keys),
      [`${bytes(now.cold_bytes)} of ${bytes(now.tier_capacity)}`, level(now.cold_bytes, now.tier_capacity, false)], bytes(now.tier_used),
      now.lookups ? `${(100 * now.cold_lookups / now.lookups).toFixed(1)} %` : "–", micros(now.tier_read_us).join(" ")]), ""));
}

function databases(data) {
  const all = data.groups.flatMap(group => (group.databases ?? []).map(database => ({ ...database, group }))).sort((a, b) => a.number - b.number);
  if (!all.some(database => database.number || database.limit || database.evicted_keys)) return null;
  return section("Databases", "", table([["Database", ""], ["Keys", "number", 1], ["Evictable", "number", 1], ["Evicted", "number", 1], ["Data", "number", 1]],
    all.map(({ number, group, keys, limit, evictable_keys, evicted_keys, bytes: used }) => [
      [el("b", null, `${number}`), el("small", null, " ", [group.part.name, group.name].filter(Boolean).join(" / "))],
      short(keys), short(evictable_keys), short(evicted_keys),
      limit ? [`${bytes(used)} of ${bytes(limit)}`, level(used, limit, !evictable_keys)] : bytes(used)]), ""));
}

/* The document has counters, so rates are known from the second answer on. */
function users(data) {
  if (!data.users?.some(user => user.name !== "default")) return null;
  const rate = (user, counter) => {
    const earlier = state.before.users?.find(other => other.name === user.name)?.[counter];
    return earlier <= user[counter] ? (user[counter] - earlier) * 1000 / Math.max(1, state.heard - state.before.heard) : null;
  };
  const ms_per_s = (user, counter) => unknown(rate(user, counter)) ? "–" : short(rate(user, counter) / 1000);
  return section("Users", `on node ${data.name}; times in ms per second. Only a leader counts work and waiting.`,
    table([["User", "whole"], ...["Clients", "Requests/s", "CPU", "Work", "Waiting", "Throttled"].map(name => [name, "number", 1])],
      data.users.map(user => [el("b", null, user.name), short(user.connections), short(rate(user, "requests")),
        ...["cpu_us", "work_us", "waited_us", "throttled_us"].map(counter => ms_per_s(user, counter))]), ""));
}

function merging(merge) {
  const conflicts = Object.entries(merge.conflicts).filter(([, n]) => n).map(([rule, n]) => `${short(n)} ${rule.replace("_", " ")}`);
  const skew = ms => Math.abs(ms) > 1000 ? el("span", { class: "warn" }, `▲ ${span(Math.abs(ms) / 1000)} ${ms > 0 ? "ahead" : "behind"}`) : el("span", { class: "calm" }, "in step");
  const lag = ms => ms < 2000 ? el("span", { class: "calm" }, "none") : el("span", { class: ms >= 10000 ? "warn" : "" }, span(ms / 1000));
  return section("Merge prefixes", `in ${merge.group}`,
    table([["Writes of", ""], ["Lag", "number", 1], ["Clock", "number", 1], ["Resync", "number", 1]], merge.from.map(peer => [
      el("b", null, peer.group), lag(peer.lag_ms), skew(peer.skew_ms),
      unknown(peer.percent) ? "–" : [`${peer.percent} %`, level(peer.percent, 100, false)]]), "There is no other region."),
    table([["Conflicts", "whole", 1], ["Hidden keys", "number", 1], ["Markers", "number", 1], ["Cell memory", "number", 1], ["Refused decrements", "number", 1],
      ["Frozen units", "number", 1]], [[conflicts.join(", ") || "none", short(merge.hidden_keys), short(merge.markers), bytes(merge.cell_bytes),
      short(merge.refused), short(merge.frozen_units)]], ""));
}

const SLOTS = 16384;
function slot_map(shard) {
  const ranges = shard.ranges.split(",").filter(Boolean).map(range => range.split("-").map(Number));
  return el("svg", { class: "level slots", viewBox: `0 0 ${SLOTS} 4`, preserveAspectRatio: "none", role: "img", "aria-label": `Slots: ${shard.ranges || "none"}` },
    el("path", { d: ranges.map(([first, last = first]) => `M${first} 0H${last + 1}V4H${first}Z`).join("") }));
}
function shard_locks(data, shard) {
  const now = data.parts.find(part => part.name === shard.name)?.nodes.find(node => node.id === shard.leader)?.now;
  return now?.locked_s && now.locked_slots ? el("small", { class: "bad" }, ` ${short(now.locked_slots)} locked for ${span(now.locked_s)}`) : "";
}
function crossing(data) {
  const sum = name => data.nodes.map(node => node.now?.[name] ?? 0).reduce(add, 0);
  return sum("routed") ? `${(100 * sum("crossing") / sum("routed")).toFixed(1)} % of plain clients' requests crossed shards in the last minute.` : "";
}
function shard_state(shard) {
  const linked = `${shard.nodes.filter(node => node.linked).length} of ${shard.nodes.length} nodes`;
  return [shard.state === "down" ? el("span", { class: "badge bad" }, "✕ down")
    : el("span", { class: "badge" }, shard.draining ? "draining" : shard.state), " ", el("small", null, linked)];
}
const GOALS = { memory: "Rebalancing by memory", load: "Rebalancing by load", auto: "Rebalancing automatically", move: "Moving slots", remove: "Removing shards" };
function shard_work(all) {
  const progress = all.slots_planned ? `: ${short(all.slots_planned - all.slots_left)} of ${short(all.slots_planned)} slots moved` : "";
  return [all.goal && GOALS[all.goal] + progress + (all.seconds_left ? `, about ${span(all.seconds_left)} left.` : "."),
    all.message && `${all.outcome === "failed" ? "The last plan has failed" : all.state === "working" ? "Note" : "Paused"}: ${all.message}.`].filter(Boolean).join(" ");
}
function shards(data) {
  const all = data.sharding, busiest = Math.max(0, ...all.shards.map(shard => shard.load ?? 0));
  return section("Shards", [shard_work(all), crossing(data)].filter(Boolean).join(" "),
    table([["Shard", "whole"], ["State", "whole"], ["Slots", "wide", 1], ["Keys", "number", 1], ["Data", "number", 1], ["Load/s", "number", 1]], all.shards.map(shard => [
      [el("b", null, shard.name), shard.number === data.shard ? el("small", null, " this one") : ""], shard_state(shard),
      [shard.slots.toLocaleString("en"), shard_locks(data, shard), slot_map(shard)], short(shard.keys),
      [bytes(shard.bytes), level(shard.memory, shard.maxmemory)], [short(shard.load), level(shard.load, busiest, false)]]), ""),
    all.moves.length ? table([["Move", "two"], ["Stage", ""], ["Slots", "number", 1], ["Sent", "number", 1]], all.moves.map(move => [
      `${move.source} → ${move.target}`, el("span", { class: "badge" }, move.stage), short(move.slots),
      [`${bytes(move.bytes_sent)} of ${bytes(move.bytes)}`, level(move.bytes_sent, move.bytes, false)]]), "") : null);
}

function slow(data) {
  return table([["Duration", "number"], ["Command", "wide"], ["At", "number"]], data.slow.map(entry => [
    micros(entry.us).join(" "), el("code", { title: `from ${entry.client}` }, entry.command), clock(entry.time_s)]),
    "No command has kept this node busy for long.", false);
}
function hot(data) {
  return table([["Key", ""], ["Requests/s", "number"], ["Share", "number"]], data.hot.filter(entry => entry.requests * 100 >= data.hot_requests).map(entry => [
    el("code", null, entry.key), short(entry.requests / 60), `${Math.round(entry.requests / data.hot_requests * 100)} %`]),
    data.self?.now?.uptime_s < 120 ? "Known after the first two minutes." : "No key had 1 % of the requests.", false);
}
function event_text(event) {
  const node = node_name(event.node, event.part), to = node_name(event.to, event.part);
  const after = event.took_ms >= 1000 ? `, after ${span(event.took_ms / 1000)}` : "";
  const where = [event.group, event.part.name && `shard ${event.part.name}`].filter(Boolean).join(" of ");
  return {
    down: `Node ${node} stopped answering`,
    up: `Node ${node} answers again${after}`,
    handover: `Node ${node} gave leadership to node ${to} by itself: ${event.why}`,
    leader: `Node ${node} leads ${event.group}`,
    leaderless: where ? `There is no leader in ${where}` : "There is no leader",
    "shard-down": `Shard ${event.shard} is down`,
    "shard-up": `Shard ${event.shard} is up again`,
    replacing: `Replacing node ${node}`,
    replaced: `Node ${to} has replaced node ${node}`,
    "replacement-cancelled": `The replacement of node ${node} was cancelled`,
  }[event.kind] ?? event.kind; // of a later version
}
function events(data) {
  return table([["When", ""], ["What", ""]], data.events.slice(0, EVENTS_SHOWN).map(event => [clock(event.time_s), event_text(event)]),
    "Nothing since this node started.", false);
}
function backups(data) {
  if (data.restore_point_s) return el("div", { class: "sheet none" },
    el("p", null, `The newest restore point is ${span(Math.max(0, data.time_s - data.restore_point_s))} old, from ${clock(data.restore_point_s)}.`),
    el("p", null, data.rehearsal_s ? `The last good rehearsal of a restore is ${span(Math.max(0, data.time_s - data.rehearsal_s))} old.`
      : "No restore has been rehearsed (autobackup --rehearse-every)."));
  const where = data.self ? ` --addr ${host_of(data.self)}:${data.self.port}` : "";
  const last = part => part.backup_s ?? Math.max(0, ...part.nodes.map(node => node.now?.backup_s ?? 0));
  const oldest = Math.min(...data.parts.map(last)), lacking = data.parts.some(last) && data.parts.find(part => !last(part));
  return el("div", { class: "sheet none" }, el("p", null, oldest ? `The last one was taken ${span(data.time_s - oldest)} ago, ${clock(oldest)}.`
    : `None is known${lacking ? ` of shard ${lacking.name}` : ""}. To take one:`), oldest ? "" : command({ host: "", command: `lockstep backup monday.snap${where}` }));
}

/* --- The page --- */

function top(data) {
  const silent = Math.round((Date.now() - state.heard) / 1000);
  return el("div", { class: "top" }, el("h2", null, data.cluster), el("span", { class: "faint" }, `as node ${data.name} sees it`),
    el("span", { class: "tools" }, is_stale() ? el("span", { class: "bad" }, `✕ no answer for ${span(silent)}`) : el("span", { class: "faint" }, clock(data.time_s)),
      el("button", { class: "plain", type: "button", "data-do": "theme" }, "Light or dark"),
      data.user && el("button", { class: "plain", type: "button", "data-do": "logout" }, `Log out ${data.user}`)));
}
function traffic(data) {
  const names = [...new Set(data.nodes.map(node => node.region))], ago = state.moment === null ? 0 : (state.data.points - 1 - state.moment) * data.point_s;
  const head = el("header", null, el("h2", null, "Traffic"),
    el("span", { class: "faint" }, data.parts.length > 1 ? `of ${data.parts.filter(part => part.groups.length).length} of ${data.parts.length} shards` : ""),
    el("label", { class: "moment" }, ago ? `${span(ago)} ago` : "now",
      el("input", { type: "range", id: "moment", min: 0, max: state.data.points - 1, value: state.moment ?? state.data.points - 1, "aria-label": "Time of the numbers" })));
  return el("section", null, head, el("div", { class: `traffic ${names.length < 2 ? "alone" : ""}` },
    names.map(name => place(name || "all", data.nodes.filter(node => node.region === name)))));
}
function view(data) {
  const regions = data.groups.some(group => group.name);
  return [top(data), el("main", null,
    answer(data), data.nodes.length ? traffic(data) : null, data.nodes.length ? phases(data) : null,
    data.sharding ? shards(data) : null,
    section("Nodes", "RSS is all resident memory of a process, not only its data", nodes(data)), section(regions ? "Groups of keys" : "Data", "", groups(data)),
    tiering(data), databases(data), users(data), sizing(data), data.merge ? merging(data.merge) : null,
    el("div", { class: "halves" },
      el("div", null, section("Events", "", events(data)), data.slow && section("Slow commands", `on node ${data.name}`, slow(data))),
      el("div", null, section("Backups", "", backups(data)), data.hot && section("Hot keys", `on node ${data.name}, last minute`, hot(data)))))];
}
function login() {
  return [el("form", { class: "sheet login", id: "login" }, el("h1", null, "Lockstep"), el("p", { class: "faint" }, "Log in as a user of this cluster."),
    el("label", null, "User", el("input", { name: "user", value: "default", autocomplete: "username", autocapitalize: "none", spellcheck: "false", required: true })),
    el("label", null, "Password", el("input", { name: "password", type: "password", autocomplete: "current-password", autofocus: true })),
    el("button", { type: "submit" }, "Log in"), state.error && el("p", { class: "bad", role: "alert" }, state.error))];
}

function announce(data) {
  const { kind, title } = verdict(data);
  const paint = { good: "#1a7f4b", warn: "#c07a00", bad: "#c8321f" }[kind], sign = { good: "✓", warn: "▲", bad: "✕" }[kind];
  if (news.textContent === title) return;
  news.textContent = title;
  document.title = `${sign} ${data.cluster}: ${title}`;
  document.querySelector("link[rel=icon]").href = "data:image/svg+xml," + encodeURIComponent(
    `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 10 10"><circle cx="5" cy="5" r="5" fill="${paint}"/></svg>`);
}
function draw() {
  const made = page.cloneNode(false);
  if (state.refused) made.append(...login());
  else if (state.data) made.append(...view(state.data));
  else made.append(el("p", { class: "none" }, state.error || "Asking the node ..."));
  renew(page, made);
  if (state.data && !state.refused) announce(state.data);
}

/* --- The node --- */

let timer = 0;
async function ask() {
  clearTimeout(timer);
  if (document.hidden) return;
  try {
    const answer = await fetch("console.json", { signal: AbortSignal.timeout(5000) });
    if (answer.ok) Object.assign(state, { data: unite(await answer.json()), before: { users: state.data?.users, heard: state.heard },
      refused: null, error: "", heard: Date.now() });
    else if (answer.status === 401) Object.assign(state, { refused: true, data: null });
    else Object.assign(state, { refused: answer.status === 403, data: null, error: await answer.text() });
  } catch {
    state.error = "The node does not answer.";
  }
  draw();
  clearTimeout(timer);
  if (!state.refused) timer = setTimeout(ask, ASK_MS);
}

async function send(path, headers) {
  const answer = await fetch(path, { method: "POST", headers });
  state.error = answer.ok ? "" : answer.status === 401 ? "Wrong user or password." : await answer.text();
  if (answer.ok) await ask(); else draw();
}

/* --- The reader --- */

async function copy(text) {
  try {
    await navigator.clipboard.writeText(text); // exists only with HTTPS and on localhost
  } catch {
    const field = el("textarea", null, text), focused = document.activeElement;
    document.body.append(field);
    field.select();
    document.execCommand("copy");
    field.remove();
    focused?.focus();
  }
  state.copied = text;
  draw();
  setTimeout(() => { state.copied = ""; draw(); }, 2000);
}
function change_theme() {
  const root = document.documentElement, dark = (root.dataset.theme ?? (matchMedia("(prefers-color-scheme: dark)").matches ? "dark" : "light")) === "dark";
  root.dataset.theme = dark ? "light" : "dark";
}
page.addEventListener("click", event => {
  const button = event.target.closest("button");
  if (button?.dataset.copy) copy(button.dataset.copy);
  if (button?.dataset.do === "theme") change_theme();
  if (button?.dataset.do === "logout") send("logout");
});
page.addEventListener("submit", event => {
  const form = new FormData(event.target), text = new TextEncoder().encode(`${form.get("user")}:${form.get("password")}`);
  event.preventDefault();
  send("login", { Authorization: "Basic " + btoa(String.fromCharCode(...text)) });
});
page.addEventListener("input", event => {
  const { id, value } = event.target;
  if (id === "host") state.host = value.trim();
  if (id === "moment") state.moment = +value === state.data.points - 1 ? null : +value;
  if (id) draw();
});
function point(event) {
  const chart = event.target.closest?.(":not(.sizing) > .chart svg"), box = chart?.getBoundingClientRect();
  if (event.target.id === "moment") return;
  const moment = chart ? Math.max(0, Math.min(state.data.points - 1, Math.round((event.clientX - box.left) / box.width * (state.data.points - 1)))) : null;
  if (moment !== state.moment && state.data) {
    state.moment = moment;
    draw();
  }
}
page.addEventListener("pointermove", point);
page.addEventListener("pointerdown", point);
document.addEventListener("visibilitychange", ask);
ask();
