// Everything from the cluster goes into the page as text, never as markup.
"use strict";

const SECONDS = 120; // the span of the charts
const ROWS = 12; // of readers, and of values
const FLOOD = 300; // with more values in a second, the page only samples them

const byId = (id) => document.getElementById(id);
const whole = (number) => Math.round(number).toLocaleString("en");
const milliseconds = (seconds) => `${Number((seconds * 1000).toPrecision(2))} ms`;

// A token in the fragment of the address never reaches a server's log.
let token = new URLSearchParams(location.hash.slice(1)).get("token") ?? sessionStorage.getItem("token");
const samples = [];
let counters = null;
let source = null;
let values = [];
let received = 0;

function element(tag, text, className = "") {
  return Object.assign(document.createElement(tag), { textContent: text, className });
}

// A cell is its text, or its text and its class.
function fill(id, rows) {
  byId(id).replaceChildren(...rows.map((cells) => {
    const row = document.createElement("tr");
    row.append(...cells.map((cell) => element("td", ...[cell].flat())));
    return row;
  }));
}

function showVerdict(text, className) {
  Object.assign(byId("verdict"), { textContent: text, className: `badge ${className}` });
  document.title = `paxos: ${text}`;
}

async function get(path) {
  const headers = token ? { Authorization: `Bearer ${token}` } : {};
  const response = await fetch(path, { headers, signal: AbortSignal.timeout(5000) });
  const body = await response.json();
  if (!response.ok) throw Object.assign(new Error(body.detail), { status: response.status });
  return body;
}

function showFindings(status) {
  const problems = `${status.problems} problem${status.problems === 1 ? "" : "s"}`;
  showVerdict(status.healthy ? "healthy" : problems, status.healthy ? "good" : "problem");
  byId("findings-card").hidden = status.findings.length === 0;
  byId("findings").replaceChildren(...status.findings.map((finding) => {
    const item = document.createElement("li");
    item.append(element("b", `${finding.severity}: `, finding.severity), finding.message);
    item.append(element("p", `Remedy: ${finding.advice}`, "advice"));
    return item;
  }));
}

function showMembers(status, members) {
  const heard = (role, id) => status.processes.find((one) => one.role === role && one.id === id && !one.silent);
  const proposers = status.processes.filter((one) => one.role === "proposer" && !one.silent);
  const ids = new Set([...members.map((one) => one.id), ...proposers.map((one) => one.id)]);
  fill("members", [...ids].sort((a, b) => a - b).map((id) => {
    const member = members.find((one) => one.id === id);
    const [acceptor, proposer] = [heard("acceptor", id), heard("proposer", id)];
    let state = [proposer ? "follower" : "acceptor"];
    if (member && !acceptor) state = ["not heard", "problem"];
    else if (status.leader === `P${id}`) state = ["leader", "good"];
    else if (acceptor && !acceptor.state.includes("member")) state = ["joining", "warning"];
    const process = acceptor ?? proposer;
    return [id, member?.address ?? process?.address ?? "", state, [process ? whole(process.decided_until) : "", "number"]];
  }));
}

function showReaders(status, gateway) {
  const readers = status.processes.filter((one) => one.role === "learner");
  readers.sort((a, b) => b.lag - a.lag || a.id - b.id);
  fill("readers", readers.slice(0, ROWS).map((one) => {
    let state = [one.replica ? "replica" : "learner"];
    if (one.silent) state = ["not heard", "problem"];
    else if (one.replica && !one.replica.ready) state = ["replica, not ready", "warning"];
    return [one.id, state, [whole(one.decided_per_s ?? 0), "number"], [whole(one.lag), "number"]];
  }));
  const hidden = readers.length > ROWS ? `${whole(readers.length - ROWS)} more lag no further. ` : "";
  byId("more-readers").textContent = `${hidden}Lag counts instances. HTTP readers of this gateway: ${whole(gateway.readers)}.`;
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

function showValues() {
  byId("no-values").hidden = values.length > 0;
  fill("values", values.map((one) => [one.position, one.client, one.text]).reverse());
}

function followValues() {
  const query = new URLSearchParams({ last: ROWS, ...(token && { access_token: token }) });
  source = new EventSource(`v1/values?${query}`);
  let fresh = [];
  source.onmessage = (event) => {
    const { position, client, command, value = command, bytes } = JSON.parse(event.data);
    const text = value === undefined ? `0x${bytes.slice(0, 200)}` : JSON.stringify(value.slice(0, 200)).slice(1, -1);
    values = fresh = [...fresh, { position, client, text: text.replaceAll('\\"', '"') }].slice(-ROWS);
    if (++received > FLOOD) source.close();
  };
}

async function refresh() {
  try {
    const [status, { members }, gateway] = await Promise.all(["v1/status", "v1/members", "v1/gateway"].map(get));
    document.querySelector("main").className = "";
    byId("login").hidden = true;
    byId("cluster").textContent = status.cluster;
    const leader = status.leader ? `node ${status.leader.slice(1)} leads` : "nobody leads";
    byId("summary").textContent = status.level ? `${leader} · protocol level ${status.level}` : leader;
    showFindings(status);
    showMembers(status, members);
    showReaders(status, gateway);
    const posts = counters ? gateway.posts_total - counters.posts_total : 0;
    const syncs = status.processes.filter((one) => !one.silent && one.syncs > 0).map((one) => one.sync_p99_s);
    const post = posts > 0 ? (gateway.post_seconds_total - counters.post_seconds_total) / posts : null;
    addSample(status.values_per_s, post, syncs.length > 0 ? Math.max(...syncs) : null);
    counters = gateway;
    received = 0;
    if (!source || source.readyState === EventSource.CLOSED) followValues();
  } catch (error) {
    // What the page shows is old now, and must not pass for the present.
    const needsToken = error.status === 401 || (error.status === 403 && token !== null);
    document.querySelector("main").className = "stale";
    byId("login").hidden = !needsToken;
    showVerdict(needsToken ? "needs a token" : "no answer from the gateway", "warning");
    byId("summary").textContent = error.status && !needsToken ? error.message : "";
    addSample(null, null, null);
  }
  showValues();
  setTimeout(refresh, 1000);
}

byId("login").onsubmit = (event) => {
  event.preventDefault();
  token = byId("token").value.trim();
  sessionStorage.setItem("token", token);
};
refresh();
