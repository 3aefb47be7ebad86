// Connects the parts: links in sentences, theme, toolbar, printing, the first drawing.
document.addEventListener('themed', () => { readTheme(); redraw(); });

const paintAll = () => { for (const [, paint] of painters) paint(); placeCursor(); };

const LONGEST_OPENING_US = 6_000_000;

function periodOf({ rows: proof, moments, focus, operations }) {     // the seconds around an anomaly; null if it has no time
  if (raw.file && proof.length) return windowOf(proof);
  const times = proof.length ? windowOf(proof) : moments.map(([t]) => t);
  if (!times.length && !focus) return null;
  const [from, to] = [Math.min(...times), Math.max(...times)];
  if (times.length && to - from <= LONGEST_OPENING_US) return [from - 1_200_000, to + 400_000];     // causes come first
  const at = focus ? logTime({ focus, operations }) : to;      // of a long anomaly: the wrong answer, or where the stall began
  return [at - LONGEST_OPENING_US / 2, at + LONGEST_OPENING_US / 2];
}

function showAnomaly(a) {
  const anomaly = raw.anomalies[a];
  if (!periodOf(anomaly)) return;
  view.anomaly = a;
  showLogsAt(anomalyTime());
  nextAnomaly = (a + 1) % raw.anomalies.length;
  if (view.filtered) clearFilters();
  document.getElementById('timeline').scrollIntoView();
  board.focus({ preventScroll: true });
  if (!anomaly.rows.length && !anomaly.moments.length) {  // a stall or a crash
    glide(...periodOf(anomaly));
    view.moment = anomaly.focus.at;
    moveCursor(null);
    return;
  }
  if (!anomaly.rows.length) {                           // a violated invariant: show its time on the node's lane
    const times = anomaly.moments.map(([t]) => t);
    glide(Math.min(...times) - 150_000, Math.max(...times) + 150_000);
    view.moment = times.at(-1);
    moveCursor(null);
    said.textContent = `${anomaly.name}: ${anomaly.moments.map(([t, node]) => `${node} at ${time(t)}`).join(', ')}`;
    return;
  }
  select(rowOf.get(anomaly.wrong) ?? anomaly.rows.at(-1), { fromHash: true });
  glide(...windowOf(anomaly.rows));
}

function follow() {                                     // #op-93 selects an operation, #at-12.377 goes to that time
  const op = /^#op-(\d+)$/.exec(location.hash);
  const at = /^#at-([\d.]+)$/.exec(location.hash);
  if (!op && !at) return;
  if (op) {
    const row = rowOf.get(Number(op[1]));
    if (row === undefined) return;
    select(row, { fromHash: true });
  } else {
    showMoment(Number(at[1]) * 1e6);
    glide(view.moment - AROUND_US * 25, view.moment + AROUND_US * 25);
  }
  document.getElementById('timeline').scrollIntoView({ behavior: 'auto' });
  if (op) showRow(laneOf(view.selected));
  board.focus({ preventScroll: true });
}

document.addEventListener('click', (event) => {
  const link = event.target.closest('a.jump');
  if (!link) return;
  if (!panel.contains(link)) view.cameFrom = link;
  if (link.hash === location.hash) { event.preventDefault(); follow(); }
});
window.addEventListener('hashchange', follow);
document.querySelectorAll('[data-show]').forEach((node) => node.addEventListener('click', () => { view.cameFrom = node; showAnomaly(Number(node.dataset.show)); }));
const tools = { 'zoom-in': () => zoom(0.5), 'zoom-out': () => zoom(2), left: () => pan(-0.4), right: () => pan(0.4), fit, keys: () => help.showModal() };
for (const [id, action] of Object.entries(tools)) document.getElementById(id).addEventListener('click', action);
document.getElementById('to-anomaly')?.addEventListener('click', () => glide(...(periodOf(raw.anomalies[view.anomaly]) ?? WHOLE)));

window.matchMedia('(prefers-color-scheme: dark)').addEventListener('change', () => { readTheme(); redraw(); });
window.addEventListener('resize', () => { density = null; redraw(); });
new ResizeObserver(redraw).observe(board);
window.addEventListener('beforeprint', () => { root.dataset.print = root.dataset.theme || 'auto'; root.dataset.theme = 'light'; readTheme(); paintAll(); });
window.addEventListener('beforeprint', () => document.querySelectorAll('#proof, #diagnosis').forEach((fold) => { fold.open = true; }));
window.addEventListener('afterprint', () => { if (root.dataset.print === 'auto') delete root.dataset.theme; else root.dataset.theme = root.dataset.print; delete root.dataset.print; readTheme(); paintAll(); });

if (window.innerWidth <= 640) document.getElementById('more').open = false;
readTheme();
layOut();
painters.push([board, paintTimeline], [strip, paintOverview]);
if (latency) painters.push([latency, paintLatency], [rate, paintRate]);
setWindow(...WHOLE);
const first = raw.anomalies.find(periodOf);
if (first) { view.anomaly = raw.anomalies.indexOf(first); setWindow(...periodOf(first)); }
openLogs();
applyFilters();
fillDetails(-1);
paintAll();
follow();
document.body.dataset.ready = String(Math.round(performance.now()));
// For the tests: where an operation is on the screen, and how bars and roles look when every colour is the same.
const tests = {
  pointOf: (row) => {
    const place = laneOf(row);
    const box = board.getBoundingClientRect();
    const scale = box.width / board.clientWidth;
    const x = (xOf(ops.call_us[row], board.clientWidth) + xOf(ops.end_us[row], board.clientWidth)) / 2;
    return [box.left + x * scale, box.top + (place.y + place.h / 2) * scale];
  },
  pointOfFault: (number) => {
    const box = board.getBoundingClientRect();
    const quiet = view.quiet && quietRows.find((row) => row.hits?.includes(bands[number]));
    return [box.left + Math.max(xOf(bands[number].start, board.clientWidth), gutter()) + 2, box.top + (quiet ? quiet.y + QUIET.role + 2 : AXIS + (bands[number].lane + 0.5) * BAND)];
  },
  order: () => { const order = shownOrder(); return order && { ...order, times: timesOf(order.rows) }; },
  ticks: () => ticks(view.t0, view.t1, 8).map(([, text]) => text),
  brief,
  inOneColour: (paint) => {
    const kept = ink;
    ink = Object.fromEntries(Object.keys(kept).map((name) => [name, '#000']));
    Object.assign(ink, { card: '#fff', ok_soft: '#fff', info_soft: '#fff', ok_ink: '#fff', leader_ink: '#fff' });
    ink.infoHatch = hatch('#000', '#fff', 1);
    ink.downHatch = hatch('#000', 'transparent', -1);
    const canvas = document.createElement('canvas');
    canvas.width = 60;
    canvas.height = 34;
    const pen = canvas.getContext('2d');
    try { paint(pen); return canvas.toDataURL(); } finally { ink = kept; }
  },
  shapes: () => [0, 1, 2, 3].map((category) => tests.inOneColour((pen) => {
    const row = ops.category.indexOf(category);
    if (row >= 0) bar(pen, row, 4, 24, 4);
  })),
  roles: () => ['leader', 'follower', 'candidate', 'down'].map((role) => tests.inOneColour((pen) => {
    pen.translate(-gutter(), 0);
    const [t0, t1] = [view.t0, view.t1];
    [view.t0, view.t1, view.quiet] = [0, 1000, false];
    try { paintNode(pen, { node: { spans: [[0, 40, role, 3]], commits: [], marks: [], unconfirmed: [] } }, 2, gutter() + 1000); } finally { setWindow(t0, t1); }
  })),
};
window.capsize = { ...tests, orders: (a) => raw.anomalies[a].orders, moments: (a) => raw.anomalies[a].moments, get rows() { return rows; }, stateAt: (name, t) => stateAt(raw.nodes.find((node) => node.name === name), t), view, showMoment, zoom, pan, setWindow, paint: paintAll, count: N };
