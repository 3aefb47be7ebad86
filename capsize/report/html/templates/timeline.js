// The timeline: fault bands above, then for each node its own lane and the lanes of the operations sent to it.
const board = document.getElementById('board');
const NODE = 31;                                        // 3..20 the role, 21..28 the commit index
const RELEASE = 15;                                     // below that, what the node runs, if the run has an upgrade
const LANE = 17;
const SPANS = raw.scenarios.length ? 20 : 0;            // the scenarios, between the phases and the times
const AXIS = (raw.phases.length ? 34 : 22) + SPANS;
const BAND = 17;
const ROOM = 620;                                       // for the board; beyond it, the last shared lanes of a node are thin
const fullRows = [];                                    // {kind: 'node' | 'lane', node, lane, y, h}
let rows = fullRows;                                    // those that are drawn: these, or the ones of quiet.js
const rowOfLane = [];
const laneOf = (i) => (view.quiet ? quietRows.find((row) => row.kind === 'answers' && row.name === raw.lanes[ops.lane[i]]) : rowOfLane[ops.lane[i]]);
const heights = { full: 0, quiet: 0 };
const fade = document.getElementById('fade');
const bands = raw.bands;
const bandLanes = [];
const barLabels = [];
const releasesOf = (name) => (Object.hasOwn(raw.releases, name) ? raw.releases[name] : []);

function shadedPeriods(node) {                          // [from, to] without overlaps, so that shades never add up
  const periods = [];
  for (const { shades, targets, start, end } of bands) {
    if (!shades || (node !== undefined && targets.length && !targets.includes(node))) continue;
    const last = periods[periods.length - 1];
    if (last && start <= last[1]) last[1] = Math.max(last[1], end);
    else periods.push([start, end]);
  }
  return periods;
}

function laneHeights(counts, room) {                    // how many lanes of a node are full, and the height of the others
  const sum = (each) => counts.reduce((total, count) => total + each(count), 0);
  const thin = (full) => sum((count) => Math.max(0, count - full));
  const left = (full) => room - sum((count) => Math.min(count, full)) * LANE;
  let full = Math.max(0, ...counts);
  while (raw.shared_lanes && full > 2 && left(full) < thin(full) * 5) full--;
  return [full, Math.max(2, Math.min(5, Math.floor(left(full) / thin(full))))];
}

function layOut() {
  const isMinor = (band) => band.request || band.skipped;
  for (const band of bands.filter((each) => !isMinor(each))) {
    band.lane = bandLanes.findIndex((busy) => busy <= band.start);
    if (band.lane < 0) band.lane = bandLanes.length < 8 ? bandLanes.push(0) - 1 : bandLanes.indexOf(Math.min(...bandLanes));
    bandLanes[band.lane] = Math.max(bandLanes[band.lane], band.end + LENGTH * 0.002);
  }
  if (bands.some(isMinor)) bandLanes.push(0);             // snapshots, transfers and skipped faults share the last row
  for (const band of bands.filter(isMinor)) band.lane = bandLanes.length - 1;
  bands.forEach((band, k) => { band.next = bands.find((other, j) => j > k && other.lane === band.lane)?.start ?? Infinity; });
  const known = raw.nodes.filter((node) => node.spans.length || node.commits.length);
  const names = [...new Set([...raw.nodes.map((node) => node.name), ...raw.lanes])]
    .filter((name) => raw.lanes.includes(name) || known.some((node) => node.name === name));
  const [full, thin] = laneHeights(names.map((name) => raw.lanes.filter((owner) => owner === name).length), ROOM - headHeight() - names.length * (NODE + 5));
  let y = headHeight() + 4;
  const add = (row) => { fullRows.push({ ...row, y, shaded: shadedPeriods(row.name) }); y += row.h; return fullRows.at(-1); };
  for (const name of names) {
    const node = known.find((item) => item.name === name);
    if (name || names.length > 1) add({ kind: 'node', name: name || 'clients', node, h: (node ? NODE : 20) + (releasesOf(name).length ? RELEASE : 0) });
    const first = raw.lanes.indexOf(name);
    raw.lanes.forEach((owner, lane) => { if (owner === name) rowOfLane[lane] = add({ kind: 'lane', name, lane, first: lane === first, h: lane - first < full ? LANE : thin }); });
    y += 5;
  }
  heights.full = y + 4;
  heights.quiet = layOutQuietly(names);
}

function chooseRows() {
  view.quiet = isCrowded();
  rows = view.quiet ? quietRows : fullRows;
  document.getElementById('crowded').hidden = !view.quiet;
  document.getElementById('legend').classList.toggle('few', view.quiet);
}

const headHeight = () => AXIS + (view.quiet ? 0 : bandLanes.length * BAND) + 3;
const xOf = (t, width) => gutter() + (t - view.t0) / (view.t1 - view.t0) * (width - gutter());
const tOf = (x) => view.t0 + (x - gutter()) / (board.clientWidth - gutter()) * (view.t1 - view.t0);

function paintTimeline() {
  const boardHeight = view.quiet ? heights.quiet : heights.full;
  const { pen, width } = prepare(board, boardHeight);
  const left = gutter();
  paintHead(pen, width, headHeight());
  axis(pen, left, width, headHeight(), boardHeight);
  if (!view.quiet) paintFaultShades(pen, width);
  for (const row of rows) if (row.kind !== 'answers') paintLabel(pen, row, row.y, left);
  pen.save();
  pen.beginPath();
  pen.rect(left, 0, width - left, boardHeight);
  pen.clip();
  paintOrder(pen, width, false);
  for (const row of rows) ({ node: paintNode, lane: paintLane, answers: paintAnswers })[row.kind](pen, row, row.y, width);
  paintMarks(pen, width);
  pen.restore();
}

function paintLabel(pen, row, y, left) {
  pen.fillStyle = row.kind === 'node' ? ink.ink : ink.muted;
  pen.font = row.kind === 'node' ? '600 12px system-ui, sans-serif' : '10.5px system-ui, sans-serif';
  let text = row.name;
  if (row.kind === 'lane' && raw.shared_lanes) text = row.first ? 'clients' : '';
  else if (row.kind === 'lane') {
    const list = laneRows[row.lane];
    const at = Math.min(firstAt(list, ops.end_us, view.t0), list.length - 1);
    text = at < 0 ? '' : `p${ops.process[list[at]]}`;
  }
  pen.fillText(fitting(pen, left - 9, text, brief(text, 12), brief(text, 6)), row.kind === 'node' ? 4 : 8, row.kind === 'node' ? y + 11.5 : y + row.h / 2);
  if (row.kind === 'node' && releasesOf(row.name).length) {
    pen.fillStyle = ink.muted;
    pen.font = '10.5px system-ui, sans-serif';
    pen.fillText('runs', 8, y + row.h - RELEASE / 2 - 0.5);
  }
  pen.font = '11px system-ui, sans-serif';
}

function paintHead(pen, width, head) {
  const left = gutter();
  axis(pen, left, width, AXIS - 4, head, AXIS - 11);
  pen.fillStyle = ink.muted;
  if (bands.length && !view.quiet) pen.fillText('faults', 4, AXIS + BAND / 2);
  if (SPANS) pen.fillText('scenario', 4, AXIS - 29);
  pen.save();
  pen.beginPath();
  pen.rect(left, 0, width - left, head);
  pen.clip();
  paintScenarios(pen, width);
  raw.phases.forEach(([t, name], k) => {
    const x = xOf(t, width);
    const until = Math.min(raw.phases[k + 1]?.[0] ?? Infinity, raw.experiments.find(([, end]) => end > t)?.[0] ?? Infinity);
    const room = Math.min(xOf(until, width), width) - x - 8;
    pen.fillStyle = ink.muted;
    pen.fillRect(x, 2, 1.5, 14);
    if (x > left - 2) pen.fillText(fitting(pen, room, name), x + 5, 9);
  });
  for (const [start, end, outcome] of raw.experiments) {  // liveness mode
    const x0 = Math.max(left, xOf(start, width));
    const x1 = Math.max(xOf(end, width), xOf(start, width) + 2);
    if (x1 < left) continue;
    pen.fillStyle = outcome === 'stalled' ? ink.accent : ink.muted;
    pen.fillRect(x0, 2, x1 - x0, 14);
    pen.fillStyle = ink.card;
    pen.fillText(fitting(pen, Math.min(x1, width) - x0 - 6, `faults held: ${outcome}`, outcome), x0 + 4, 9.5);
  }
  for (const band of view.quiet ? [] : bands) {
    const { text: label, start, end, landed, shades, lane, next } = band;
    const x0 = band.left = xOf(start, width);
    const x1 = band.right = Math.max(xOf(end, width), x0 + 4);
    if (x1 < left || x0 > width) continue;
    const y = AXIS + lane * BAND + 1;
    pen.globalAlpha = shades ? 0.28 : landed ? 0.08 : 0;
    pen.fillStyle = ink.fault;
    pen.fillRect(x0, y, x1 - x0, BAND - 3);
    pen.globalAlpha = 1;
    pen.strokeStyle = band === bands[view.fault] ? ink.ink : ink.fault;
    pen.lineWidth = band === bands[view.fault] ? 2.5 : 1;
    pen.setLineDash(landed ? [] : [3, 3]);
    pen.strokeRect(x0 + 0.5, y + 0.5, x1 - x0 - 1, BAND - 4);
    pen.setLineDash([]);
    pen.fillStyle = ink.ink;
    const from = Math.max(x0, left) + 4;                 // as far as the next one of its row
    const text = fitting(pen, Math.min(xOf(next, width), width) - from - 2, label, landed ? band.name : '');
    pen.fillText(text, from, y + BAND / 2 - 1);
    band.right = Math.max(x1, from + pen.measureText(text).width);      // a click on its name counts, too
  }
  pen.restore();
}

function paintScenarios(pen, width) {                   // a named span for each; a click selects it
  const y = AXIS - 37;
  for (const [start, end, name, result] of raw.scenarios) {
    const x0 = Math.max(gutter(), xOf(start, width));
    const x1 = Math.min(width, Math.max(xOf(end, width), xOf(start, width) + 3));
    if (x1 <= x0) continue;
    const hasFailed = result === 'failed' || result === 'ignored';
    pen.fillStyle = hasFailed ? ink.accent : ink.line;
    pen.fillRect(x0, y, x1 - x0 - 1, 16);
    pen.fillStyle = hasFailed ? ink.card : result === 'passed' ? ink.ink : ink.muted;
    const label = `${hasFailed ? '✗ ' : ''}${name}`;
    const shorter = Array.from({ length: Math.max(0, label.length - 3) }, (_, k) => `${label.slice(0, label.length - 1 - k)}…`);
    pen.fillText(fitting(pen, x1 - x0 - 6, result === 'passed' ? label : `${label}: ${result}`, label, ...shorter), x0 + 3, y + 8.5);
  }
}

function scenarioAt(x, y) {                             // the band of the span under a point of the board, -1 if none
  if (!SPANS || y < AXIS - 37 || y > AXIS - 21) return -1;
  const span = raw.scenarios.find(([start, end]) => start <= tOf(x) && tOf(x) <= end);
  return span ? bands.findIndex((band) => band.start === span[0] && band.name === span[2]) : -1;
}

function paintFaultShades(pen, width) {
  for (const row of rows) {
    for (const [start, end] of row.shaded) {
      const x0 = Math.max(gutter(), xOf(start, width));
      const x1 = Math.min(width, xOf(end, width));
      if (x1 <= x0) continue;
      pen.globalAlpha = 0.1;
      pen.fillStyle = ink.fault;
      pen.fillRect(x0, row.y, x1 - x0, row.h);
      pen.globalAlpha = 1;
    }
  }
}

const mostCommitted = Math.max(1, ...raw.nodes.map((node) => (node.commits.length ? node.commits[node.commits.length - 1][1] : 0)));
const ROLE_BOX = { leader: [3, 16], down: [3, 16], 'down at times': [7, 8], candidate: [7, 10], 'pre-candidate': [9, 6] };

function markersOf(row, width) {                        // [from, to] of each glyph and ring on a node's lane, from left to right
  const glyphs = (view.quiet ? [] : row.node.marks).map(([t]) => [xOf(t, width) - 7, xOf(t, width) + 8]);
  const moments = raw.anomalies.flatMap((anomaly) => anomaly.moments).filter(([, name]) => name === row.name);
  const rings = moments.map(([t]) => [xOf(t, width) - 12, xOf(t, width) + 12]);
  return [...glyphs, ...rings].filter(([from, to]) => to > 0 && from < width).sort((a, b) => a[0] - b[0]);
}

function freeRoom(markers, from, to, needed) {          // the first gap between markers that is wide enough, else the widest
  let widest = [from, from];
  let start = from;
  for (const [left, right] of [...markers, [to, Infinity]]) {
    const end = Math.min(left, to);
    if (end - start >= needed) return [start, end];
    if (end - start > widest[1] - widest[0]) widest = [start, end];
    if (left >= to) break;
    start = Math.max(start, right);
  }
  return widest;
}

function paintReleases(pen, row, width) {               // hollow before the upgrade, filled after it
  const y = row.y + row.h - RELEASE;
  for (const [from, to, name, upgraded] of releasesOf(row.name)) {
    const x0 = Math.max(gutter(), xOf(from, width));
    const x1 = Math.min(width, xOf(to, width));
    if (x1 <= x0) continue;
    pen.fillStyle = upgraded ? ink.muted : ink.card;
    pen.fillRect(x0, y, x1 - x0, RELEASE - 2);
    pen.lineWidth = 1;
    pen.strokeStyle = ink.muted;
    pen.strokeRect(x0 + 0.5, y + 0.5, x1 - x0 - 1, RELEASE - 3);
    pen.fillStyle = upgraded ? ink.card : ink.ink;
    pen.fillText(fitting(pen, x1 - x0 - 8, name), x0 + 4, y + RELEASE / 2 - 0.5);
  }
}

function paintNode(pen, row, y, width) {
  const left = gutter();
  paintReleases(pen, row, width);
  if (row.hits) paintHits(pen, row, width);
  if (!row.node) { pen.fillStyle = ink.line; pen.fillRect(left, y + 11, width - left, 1); return; }
  if (!view.quiet) paintCommits(pen, row.node, y, width, left);
  const markers = row.markers = markersOf(row, width);
  row.labels = [];
  for (const [from, to, role, term] of row.node.spans) {
    const x0 = Math.max(left, xOf(from, width));
    const x1 = Math.min(width, xOf(to, width));
    if (x1 < left || x0 > width || x1 - x0 < 0.4 || role === 'unknown') continue;
    const box = ROLE_BOX[role] || [16, 3];
    const stands = role.endsWith('candidate');
    const isDown = role.startsWith('down');
    pen.fillStyle = role === 'leader' ? ink.leader : isDown ? ink.downHatch : stands ? ink.candidate : ink.follower;
    pen.fillRect(x0, y + box[0], Math.max(x1 - x0, 1), box[1]);
    const assumed = row.node.unconfirmed.filter(([since]) => from <= since && since < to).map((period) => period.map((t) => Math.min(Math.max(xOf(t, width), x0), x1)));
    pen.fillStyle = ink.card;
    pen.globalAlpha = 0.6;
    for (const [start, end] of assumed) pen.fillRect(start, y + box[0], end - start, box[1]);
    pen.globalAlpha = 1;
    if (role === 'down') { pen.lineWidth = 1; pen.strokeStyle = ink.down; pen.strokeRect(x0 + 0.5, y + 3.5, x1 - x0 - 1, 15); }
    if (x1 - x0 < 40) continue;
    const sure = assumed.find(([since, until]) => until > since)?.[0] ?? x1;     // the label stands on the part that is confirmed
    const isSure = sure - x0 >= 40;
    const label = isDown || term < 0 ? role : `${role} · term ${term}`;
    pen.font = `${isSure ? '' : 'italic '}11px system-ui, sans-serif`;
    const [start, end] = freeRoom(markers, x0 + 9, (isSure ? sure : x1) - 3, pen.measureText(label).width + 6);
    const text = fitting(pen, end - start - 6, label, role);
    if (!text) continue;
    row.labels.push([start + 3, start + 3 + pen.measureText(text).width]);
    const middle = y + (ROLE_BOX[role] ? 11.5 : 9);
    if (isDown || stands) { pen.fillStyle = ink.card; pen.fillRect(start, y + 5, pen.measureText(text).width + 6, 12); }
    pen.fillStyle = role === 'leader' && isSure ? ink.leader_ink : isDown || role === 'leader' ? ink.ink : ink.muted;
    pen.fillText(text, start + 3, middle);
  }
  pen.font = '11px system-ui, sans-serif';
  let lastX = -10;
  for (const [t, event] of view.quiet ? [] : row.node.marks) {
    const x = xOf(t, width);
    if (x < left - 4 || x > width + 4 || x - lastX < 3) continue;
    lastX = x;
    glyph(pen, event, x, y + 11);
  }
}

function paintCommits(pen, node, y, width, left) {      // a fine step line; it stops rising where nothing is committed
  if (!node.commits.length) return;
  pen.strokeStyle = ink.muted;
  pen.lineWidth = 1;
  pen.setLineDash(node.source === 'trace' ? [] : [1, 3]);  // polled
  pen.beginPath();
  let before = null;
  const alive = node.spans.filter((span) => span[2] !== 'down');
  const until = alive.length ? xOf(alive[alive.length - 1][1], width) : width;
  const line = (x, yy) => { if (before && x >= left) { pen.moveTo(Math.max(left, before[0]), before[1]); pen.lineTo(x, before[1]); pen.lineTo(x, yy); } before = [x, yy]; };
  for (const [t, index] of node.commits) {
    const x = xOf(t, width);
    if (x > width + 5) break;
    line(x, y + 28.5 - index / mostCommitted * 7);
  }
  if (before) line(Math.min(until, width), before[1]);
  pen.stroke();
  pen.setLineDash([]);
}

function glyph(pen, event, x, y) {                      // a shape for each kind of event, whatever its colour
  pen.fillStyle = ink.mark;
  pen.strokeStyle = ink.card;
  pen.lineWidth = 1.5;
  pen.beginPath();
  if (event === 'become_leader') { pen.moveTo(x, y - 7); pen.lineTo(x + 6, y); pen.lineTo(x, y + 7); pen.lineTo(x - 6, y); pen.closePath(); }
  else if (event === 'become_candidate') { pen.moveTo(x, y - 5); pen.lineTo(x + 5, y + 4); pen.lineTo(x - 5, y + 4); pen.closePath(); }
  else if (event === 'recover') { pen.rect(x - 1.5, y - 8, 3, 16); pen.moveTo(x + 1, y - 8); pen.lineTo(x + 8, y - 4); pen.lineTo(x + 1, y); }
  else if (event === 'truncate') { pen.rect(x - 5, y - 1.5, 10, 3); }
  else pen.arc(x, y, 3, 0, 7);
  pen.stroke();
  pen.fill();
}

function paintLane(pen, row, y, width) {                // operations on other keys than the anomaly's are faded
  const keys = new Set(fade?.checked ? raw.anomalies[view.anomaly]?.rows.map((i) => ops.key[i]) : []);
  const matters = (i) => !keys.size || keys.has(ops.key[i]) || (view.selected >= 0 && ops.key[i] === ops.key[view.selected]);
  pen.globalAlpha = 0.25;
  if (keys.size) paintOperations(pen, row, y, width, (i) => !matters(i));
  pen.globalAlpha = 1;
  paintOperations(pen, row, y, width, matters);
}

function paintOperations(pen, row, y, width, wanted) {
  const list = laneRows[row.lane];
  const left = gutter();
  const scale = (width - left) / (view.t1 - view.t0);
  const runs = [[], [], [], []];                        // narrow bars of each category, melted together
  const last = [-1, -1, -1, -1];
  const wide = [];
  for (let j = firstAt(list, ops.end_us, view.t0); j < list.length; j++) {
    const i = list[j];
    if (ops.call_us[i] > view.t1) break;
    if (!view.mask[i] || !wanted(i)) continue;
    const x0 = left + (ops.call_us[i] - view.t0) * scale;
    const x1 = left + (ops.end_us[i] - view.t0) * scale;
    if (x1 - x0 >= 5 && row.h === LANE) { wide.push(i, x0, x1); continue; }
    const c = ops.category[i];
    const run = runs[c];
    const end = Math.max(x1, x0 + 1.6);
    if (run.length && x0 <= last[c] + 0.6) run[run.length - 1] = last[c] = Math.max(end, last[c]);
    else { run.push(x0, end); last[c] = end; }
  }
  const boxes = row.h === LANE ? [[2, 12], [5, 6], [11, 4], [0, 16]] : [[0, row.h - 1], [1, row.h / 2], [row.h / 2, 1], [0, row.h - 1]];
  const fills = [ink.ok, ink.ok, ink.fail, ink.infoHatch];
  for (let c = 0; c < 4; c++) {
    pen.fillStyle = fills[c];
    const run = runs[c];
    for (let k = 0; k < run.length; k += 2) pen.fillRect(run[k], y + boxes[c][0], run[k + 1] - run[k], boxes[c][1]);
  }
  for (let k = 0; k < wide.length; k += 3) bar(pen, wide[k], wide[k + 1], wide[k + 2], y);
}

function bar(pen, i, x0, x1, y) {
  const c = ops.category[i];
  const w = x1 - x0;
  const [top, h] = c === 0 ? [2, 13] : [3, 11];
  pen.lineWidth = 1;
  if (c === 3) {                                        // unknown: hatched, open at its end
    pen.fillStyle = ink.infoHatch;
    pen.fillRect(x0, y + top, w, h);
    pen.strokeStyle = ink.info;
    pen.beginPath();
    pen.moveTo(x1, y + top + 0.5); pen.lineTo(x0 + 0.5, y + top + 0.5); pen.lineTo(x0 + 0.5, y + top + h - 0.5); pen.lineTo(x1, y + top + h - 0.5);
    pen.stroke();
  } else {
    pen.fillStyle = c === 0 ? ink.ok : c === 1 ? ink.ok_soft : ink.card;
    pen.fillRect(x0, y + top, w, h);
    pen.strokeStyle = c === 2 ? ink.fail : ink.ok;
    pen.strokeRect(x0 + 0.5, y + top + 0.5, w - 1, h - 1);
    if (c === 2) {                                      // refused: hollow and struck through
      pen.beginPath(); pen.moveTo(x0 + 1, y + top + h - 1); pen.lineTo(x0 + Math.min(w - 1, 12), y + top + 1); pen.stroke();
    }
  }
  const from = Math.max(x0, gutter()) + (c === 2 && x0 >= gutter() ? 10 : 0);
  const room = Math.min(x1, board.clientWidth) - from;
  if (room < 24) return;
  const text = fitting(pen, room - 6, `${nameOf(i)} ${describe(i, true)}`, short(i));
  if (!text) return;
  barLabels.push({ text, c, x: from + 5, y: y + top + h / 2, alpha: pen.globalAlpha });
}

function paintBarLabels(pen, names) {                   // last, because the names of an anomaly's operations choose their places first
  for (const { text, c, x, y, alpha } of barLabels.splice(0)) {
    const w = pen.measureText(text).width;
    if (names.some(([from, to, at]) => x < to && x + w > from && Math.abs(y - at) < 12)) continue;
    pen.globalAlpha = alpha;
    if (c === 3) { pen.fillStyle = ink.info_soft; pen.fillRect(x - 2, y - 4.5, w + 3, 9); }
    pen.fillStyle = c === 0 ? ink.ok_ink : ink.ink;
    pen.fillText(text, x, y + 0.5);
  }
  pen.globalAlpha = 1;
}

const rowAt = (y) => rows.find((row) => y >= row.y && y < row.y + row.h);

function opAt(x, y) {                                   // the operation under a point of the board, -1 if none
  const row = rowAt(y);
  if (!row || row.kind !== 'lane' || x < gutter()) return -1;
  const list = laneRows[row.lane];
  const t = tOf(x);
  const near = (view.t1 - view.t0) / (board.clientWidth - gutter()) * 4;
  let best = -1;
  let distance = near;
  for (let j = firstAt(list, ops.end_us, t - near); j < list.length && ops.call_us[list[j]] <= t + near; j++) {
    const i = list[j];
    if (!view.mask[i]) continue;
    const away = Math.max(ops.call_us[i] - t, t - ops.end_us[i], 0);
    if (away < distance || best < 0) { best = i; distance = away; }
  }
  return best;
}
