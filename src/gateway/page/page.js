// Everything from the cluster goes into the page as text, never as markup.
"use strict";

const SECONDS = 120; // the span of the charts
const ROWS = 12; // of readers, and of values
const QUIET = 500; // milliseconds without a further value, after which the order has no more
const ENVELOPE = "ff7061786f730a"; // how the timer ticks and recorded shapes of services begin
const SHOWN = 20000; // characters of an expanded value

const byId = (id) => document.getElementById(id);
const whole = (number) => Math.round(number).toLocaleString("en");
const milliseconds = (seconds) => `${Number((seconds * 1000).toPrecision(2))} ms`;

function size(bytes) {
  const power = Math.min(4, Math.floor(Math.log2(bytes || 1) / 10));
  return `${Number((bytes / 1024 ** power).toPrecision(3))} ${["B", "KiB", "MiB", "GiB", "TiB"][power]}`;
}

// A token in the fragment of the address never reaches a server's log.
let token = new URLSearchParams(location.hash.slice(1)).get("token") ?? sessionStorage.getItem("token");
const samples = [];
let counters = null;
let decided = null;
let valueReads = 0; // how many more refreshes read the newest values

// The content is a text, an element, or a list of both.
function element(tag, content, className = "") {
  const made = Object.assign(document.createElement(tag), { className });
  made.append(...[content].flat());
  return made;
}

// Changes only what differs, so that a refresh keeps the selection and the focus.
function patch(parent, children) {
  children.forEach((child, at) => {
    const old = parent.childNodes[at];
    if (!old) parent.append(child);
    else if (old.nodeName !== child.nodeName || old.className !== child.className) old.replaceWith(child);
    else if (old.nodeType === Node.ELEMENT_NODE) patch(old, [...child.childNodes]);
    else if (old.data !== child.data) old.data = child.data;
  });
  while (parent.childNodes.length > children.length) parent.lastChild.remove();
}

// A cell is its content, or its content and its class.
function fill(id, rows) {
  patch(byId(id), rows.map((cells) => element("tr", cells.map((cell) => element("td", ...[cell].flat())))));
}

function withCommands(text) {
  const command = (part) => Object.assign(element("code", part), { title: "Copy", tabIndex: 0, role: "button" });
  return text.split("`").map((part, at) => (at % 2 ? command(part) : part));
}

function copyCommand({ target, key }) {
  if (target.nodeName !== "CODE" || (key && key !== "Enter")) return;
  getSelection().selectAllChildren(target);
  // A page without TLS has no `navigator.clipboard`.
  target.toggleAttribute("data-copied", document.execCommand("copy"));
  setTimeout(() => target.removeAttribute("data-copied"), 1500);
}

function showVerdict(text, className) {
  Object.assign(byId("verdict"), { textContent: text, className: `badge ${className}` });
  document.title = `paxos: ${text}`;
}

async function request(path) {
  const headers = token ? { Authorization: `Bearer ${token}` } : {};
  // With a cache, the browser would let only one tab at a time ask for a path.
  const response = await fetch(path, { headers, cache: "no-store", signal: AbortSignal.timeout(10000) });
  if (!response.ok) throw Object.assign(new Error((await response.json()).detail), { status: response.status });
  return response;
}

function showFindings(status) {
  const isDown = [status, ...status.services].some((one) => one.failure_tolerance === null);
  showVerdict(status.summary, isDown ? "problem" : status.healthy ? "good" : "warning");
  byId("findings-card").hidden = status.findings.length === 0;
  patch(byId("findings"), status.findings.map((finding) => element("li", [
    element("b", `${finding.severity}: `, finding.severity),
    finding.message,
    element("p", withCommands(`Remedy: ${finding.advice}`), "advice"),
  ])));
}

function showNodes(status) {
  const colours = { leads: "good", follows: "", ready: "", "–": "", "catches up": "warning", stopped: "warning" };
  const word = (text) => [text, colours[text] ?? "problem"];
  const figure = (number, format) => [number === null ? "–" : format(number), "number extra"];
  fill("members", status.nodes.map((node) => [
    node.id, node.address ?? "–", word(node.state), node.vote, word(node.replica ?? "–"), [node.version ?? "–", "extra"],
    figure(node.lag, whole), figure(node.kept_bytes, size), figure(node.free_bytes, size),
  ]));
}

function showReaders(status, gateway) {
  const isOfNode = (learner) => status.nodes.some((node) => node.replica && node.id === learner.id);
  const readers = status.processes.filter((one) => one.role === "learner" && !isOfNode(one));
  readers.sort((a, b) => b.lag - a.lag || a.id - b.id);
  byId("readers-card").hidden = readers.length === 0;
  fill("readers", readers.slice(0, ROWS).map((one) => {
    let kind = `${one.replica ? "replica" : "learner"} ${one.id}`;
    if (one.state.includes("passive")) kind = "gateway or passive learner";
    if (one.silent) kind = [`${kind}, not heard`, "problem"];
    else if (one.replica && !one.replica.ready) kind = [`${kind}, not ready`, "warning"];
    return [one.address, kind, [one.version, "extra"], [whole(one.decided_per_s ?? 0), "number extra"], [whole(one.lag), "number"]];
  }));
  const hidden = readers.length > ROWS ? `${whole(readers.length - ROWS)} more lag no further. ` : "";
  const here = "readers" in gateway ? ` HTTP readers of this gateway: ${whole(gateway.readers)}.` : "";
  byId("more-readers").textContent = `${hidden}Lag counts instances.${here}`;
}

// Draws one line for each field. A second without a figure leaves a gap.
function draw(name, fields, format, least) {
  const highest = Math.max(least, ...samples.flatMap((sample) => fields.map((field) => sample[field] ?? 0)));
  const power = 10 ** Math.floor(Math.log10(highest));
  const top = [1, 2, 5, 10].map((step) => step * power).find((step) => step >= highest);
  byId(`${name}-top`).textContent = format(top);
  fields.forEach((field, index) => {
    const points = samples.map((sample, at) => {
      if (sample[field] === null) return "";
      const point = `${SECONDS - (samples.at(-1).time - sample.time)},${100 - (100 * sample[field]) / top}`;
      return at > 0 && samples[at - 1][field] !== null ? `L${point}` : `M${point}h0`;
    });
    byId(`${name}-chart`).children[index].setAttribute("d", points.join(""));
  });
}

function addSample(rate, post, sync) {
  const time = performance.now() / 1000;
  samples.push({ time, rate, post, sync });
  while (samples[0].time < time - SECONDS) samples.shift();
  byId("rate").textContent = rate === null ? "–" : `${whole(rate)}/s`;
  byId("post").textContent = post === null ? "–" : milliseconds(post);
  byId("sync").textContent = sync === null ? "–" : milliseconds(sync);
  draw("rate", ["rate"], (top) => `${whole(top)}/s`, 10);
  draw("latency", ["post", "sync"], milliseconds, 0.001);
}

// A browser has six connections to a host for all its tabs, so the page keeps no stream open.
async function readNewestValues() {
  const response = await request(`v1/values?last=${ROWS}&limit=${ROWS}`);
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
  let text = "";
  for (let piece = ""; piece !== undefined; ) {
    text += piece;
    const timer = (!text || text.endsWith("\n")) && setTimeout(() => reader.cancel().catch(() => {}), QUIET);
    piece = (await reader.read()).value;
    clearTimeout(timer);
  }
  return text.split("\n").filter(Boolean).map((line) => JSON.parse(line));
}

async function showValues(status) {
  const isPaused = () => byId("pause").checked || byId("values").querySelector("[open]");
  const acceptors = status.processes.filter((one) => one.role === "acceptor");
  const now = acceptors.map((one) => one.decided_until).join();
  // The gateway may be a little behind the acceptors, so a change is followed by a second read.
  if (now !== decided) [decided, valueReads] = [now, 2];
  if (valueReads === 0 || document.hidden || isPaused() || status.failure_tolerance === null) return;
  const values = await readNewestValues();
  if (isPaused()) return;
  valueReads -= 1;
  byId("values-note").textContent = values.length > 0 ? "The list pauses while a value is expanded." : "There is no value yet.";
  fill("values", values.reverse().map(({ position, client, command, bytes, value = command ?? `0x${bytes}` }) => {
    const label = command === undefined && bytes?.startsWith(ENVELOPE) ? "(a record of a replica) " : "";
    const line = label + JSON.stringify(value.slice(0, 200)).slice(1, -1).replaceAll('\\"', '"');
    const text = value.length > SHOWN ? `${value.slice(0, SHOWN)}…` : value;
    return [position, [client, "extra"], element("details", [element("summary", line), element("pre", text)])];
  }));
}

async function refresh() {
  try {
    const get = async (path) => (await request(path)).json();
    const [status, gateway] = await Promise.all(["v1/status", "v1/gateway"].map(get));
    document.querySelector("main").className = "";
    byId("login").hidden = true;
    byId("cluster").textContent = status.cluster;
    const leader = status.leader ? `node ${status.leader.slice(1)} leads` : "nobody leads";
    byId("summary").textContent = status.level ? `${leader} · protocol level ${status.level}` : leader;
    showFindings(status);
    showNodes(status);
    showReaders(status, gateway);
    const posts = counters ? gateway.posts_total - counters.posts_total : 0;
    const syncs = status.processes.filter((one) => !one.silent && one.syncs > 0).map((one) => one.sync_p99_s);
    const post = posts > 0 ? (gateway.post_seconds_total - counters.post_seconds_total) / posts : null;
    addSample(status.values_per_s, post, syncs.length > 0 ? Math.max(...syncs) : null);
    counters = gateway;
    const hasValues = "posts_total" in gateway; // A service's gateway has none.
    byId("values-card").hidden = byId("post-legend").hidden = !hasValues;
    if (hasValues) await showValues(status).catch((error) => (byId("values-note").textContent = error.message));
  } catch (error) {
    // What the page shows is old now, and must not pass for the present.
    const needsToken = error.status === 401 || (error.status === 403 && token !== null);
    document.querySelector("main").className = "stale";
    byId("login").hidden = !needsToken;
    const refusal = error.status === 403 ? "This token may not read." : "The gateway does not know this token.";
    byId("login-error").textContent = token ? refusal : "";
    showVerdict(needsToken ? "needs a token" : "no answer from the gateway", "warning");
    byId("summary").textContent = error.status && !needsToken ? error.message : "";
    addSample(null, null, null);
  }
  setTimeout(refresh, 1000);
}

byId("login").onsubmit = (event) => {
  event.preventDefault();
  token = byId("token").value.trim();
  sessionStorage.setItem("token", token);
};
byId("findings").onclick = byId("findings").onkeydown = copyCommand;
refresh();
