// Mouse, pen and fingers on the timeline and the plots: click selects, drag pans, Ctrl+wheel or two fingers zoom, double click zooms in.
const tip = document.getElementById('tooltip');
const fingers = new Map();
let drag = null;

for (const canvas of [board, latency, rate].filter(Boolean)) {
  canvas.addEventListener('pointerdown', (event) => {
    fingers.set(event.pointerId, event);
    drag = { x: pointIn(board, event)[0], t0: view.t0, t1: view.t1, moved: false };
    canvas.setPointerCapture(event.pointerId);
  });

  canvas.addEventListener('pointermove', (event) => {
    if (!drag) { if (canvas === board) hover(event); return; }
    if (fingers.size === 2 && fingers.has(event.pointerId)) { pinch(event); return; }
    const dx = pointIn(board, event)[0] - drag.x;
    if (Math.abs(dx) > 4) drag.moved = true;
    if (drag.moved) {
      const move = dx / (board.clientWidth - gutter()) * (drag.t1 - drag.t0);
      setWindow(drag.t0 - move, drag.t1 - move);
    }
  });

  canvas.addEventListener('pointerup', (event) => {
    fingers.delete(event.pointerId);
    if (drag && !drag.moved) choose(...pointIn(board, event));
    drag = null;
  });
  canvas.addEventListener('pointercancel', (event) => { fingers.delete(event.pointerId); drag = null; });
  canvas.addEventListener('dblclick', (event) => zoom(0.4, tOf(pointIn(board, event)[0])));
  canvas.addEventListener('wheel', (event) => {
    if (event.ctrlKey || event.metaKey) zoom(Math.exp(Math.max(-0.6, Math.min(0.6, event.deltaY * 0.004))), tOf(pointIn(board, event)[0]));
    else if (event.shiftKey || Math.abs(event.deltaX) > Math.abs(event.deltaY)) pan((event.deltaX || event.deltaY) / board.clientWidth);
    else return;
    event.preventDefault();
  }, { passive: false });
}
board.addEventListener('pointerleave', () => { tip.hidden = true; if (view.hover >= 0) { view.hover = -1; redraw(); } });

function choose(x, y) {                                 // a fault, an operation, or else only that moment
  const fault = faultAt(x, y);
  const row = opAt(x, y);
  if (fault >= 0) selectFault(fault); else select(row);
  if (fault < 0 && row < 0 && x >= gutter()) { view.moment = tOf(x); moveCursor(null); showLogsAt(view.moment); }
  if (fault >= 0 && window.innerWidth <= 1000) panel.scrollIntoView({ block: 'nearest' });
}

function pinch(event) {
  const apart = () => { const [a, b] = [...fingers.values()]; return Math.max(20, Math.abs(a.clientX - b.clientX)); };
  const before = apart();
  fingers.set(event.pointerId, event);
  drag.moved = true;
  zoom(before / apart(), tOf(pointIn(board, event)[0]));
}

function hover(event) {
  const [x, y] = pointIn(board, event);
  const i = opAt(x, y);
  if (i !== view.hover) { view.hover = i; redraw(); }
  const row = rowAt(y);
  let text = '';
  const band = bands[faultAt(x, y)];
  board.style.cursor = i >= 0 || band ? 'pointer' : '';
  if (i >= 0) {
    const client = `${clientOf(i)}${ops.node[i] < 0 ? '' : ` on ${brief(word(ops.node[i]))}`}`;
    const facts = [OUTCOME[ops.outcome[i]], length(ops.took_us[i]), client, raw.timed && `at ${time(ops.call_us[i])}`, ops.file[i] < 0 ? linesOf(i) : placeOf(i)];
    text = `${nameOf(i)} ${brief(describe(i, true), 200)}\n${facts.filter(Boolean).join(' · ')}`;
  } else if (band) text = `${brief(band.text, 200)}\nfrom ${time(band.start)} to ${time(band.end)}; click for details`;
  else if (row && row.kind === 'node' && row.node) text = nodeText(row.node, tOf(x), x);
  tip.hidden = !text;
  if (!text) return;
  tip.textContent = text;
  const box = document.getElementById('timeline').getBoundingClientRect();
  tip.style.left = `${Math.max(0, Math.min(event.clientX - box.left + 14, box.width - tip.offsetWidth - 6))}px`;
  tip.style.top = `${event.clientY - box.top + 16}px`;
}

function nodeText(node, t, x) {
  const { text: state, commit } = stateAt(node, t);
  const near = (view.t1 - view.t0) / (board.clientWidth - gutter()) * 6;
  const lines = [`${node.name} at ${time(t)}: ${state}${commit && `, ${commit}`}`];
  for (const [at, , text] of node.marks) if (Math.abs(at - t) <= near && lines.length < 6) lines.push(`${time(at)}  ${text}`);
  return x < gutter() ? '' : lines.join('\n');
}
