// The timeline while too many operations are in view to tell them apart: one lane for each node, with its roles, the
// faults that hit it, and when it answered. The pointer shows the names.
const MAX_APART = 1200;                                // operations in view
const QUIET = { role: 21, faults: 8, answers: 12 };     // heights
const quietRows = [];

function layOutQuietly(names) {
  let y = AXIS + 4;
  for (const name of names) {
    const node = raw.nodes.find((item) => item.name === name);
    const h = QUIET.role + QUIET.faults + (releasesOf(name).length ? RELEASE : 0);
    const hits = bands.filter((band) => band.landed && (band.shades || band.request) && (!band.targets.length || band.targets.includes(name)));
    quietRows.push({ kind: 'node', name: name || 'clients', node, hits, y, h }, { kind: 'answers', name, y: y + h, h: QUIET.answers });
    y += h + QUIET.answers + 9;
  }
  return y;
}

function isCrowded() {
  if (!raw.nodes.some((node) => node.spans.length)) return false;
  let count = 0;
  for (let i = firstCall(view.t0); i < N && ops.call_us[i] <= view.t1 && count <= MAX_APART; i++) count += view.mask[i];
  return count > MAX_APART || bands.filter((band) => band.end >= view.t0 && band.start <= view.t1).length > 24;
}

function paintHits(pen, row, width) {                   // a bar for each fault; a tick for a snapshot or a transfer
  const y = row.y + QUIET.role;
  for (const band of row.hits) {
    const x0 = xOf(band.start, width);
    pen.fillStyle = band === bands[view.fault] ? ink.ink : band.request ? ink.muted : ink.fault;
    pen.fillRect(x0, y, band.request ? 1.5 : Math.max(xOf(band.end, width) - x0 - 1, 2), QUIET.faults - 3);
  }
}

function hitAt(x, y) {                                  // the fault under a point of a quiet lane, -1 if none
  const row = rowAt(y);
  if (!row?.hits || y < row.y + QUIET.role - 2) return -1;
  const width = board.clientWidth;
  const under = row.hits.filter((band) => x >= xOf(band.start, width) - 3 && x <= xOf(band.request ? band.start : band.end, width) + 3);
  return bands.indexOf(under.find((band) => band.request) ?? under.at(-1));
}

function paintAnswers(pen, row, y, width) {             // writes that succeeded above, reads below; grey where none did
  const left = gutter();
  const cells = new Uint8Array(Math.ceil((width - left) / 3) + 1);
  const scale = (width - left) / 3 / (view.t1 - view.t0);
  for (let i = firstCall(view.t0); i < N && ops.call_us[i] <= view.t1; i++) {
    if (view.mask[i] && raw.lanes[ops.lane[i]] === row.name) cells[((ops.call_us[i] - view.t0) * scale) | 0] |= 1 << ops.category[i];
  }
  cells.forEach((seen, k) => {
    const mark = (colour, top, h) => { pen.fillStyle = colour; pen.fillRect(left + 3 * k, y + top, 3, h); };
    if (seen & 1) mark(ink.ok, 0, 6);
    pen.globalAlpha = 0.4;
    if (seen & 2) mark(ink.ok, 7, 3);
    if (seen && !(seen & 3)) mark(ink.fail, 4, 1);
    pen.globalAlpha = 1;
  });
}
