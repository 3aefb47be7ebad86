// The state of the view: period, selection, filters. Changes are drawn in the next frame.
const NARROWEST_US = Math.max(Math.min(50, LENGTH / 100), END * 1e-14);
const AROUND_US = raw.file ? LENGTH / Math.max(N, 10) : 20_000;      // the least room beside operations that are zoomed to
const view = {
  t0: BEGIN, t1: END, selected: -1, hover: -1, cursor: null, moment: null, fault: -1, failed: [],
  mask: new Uint8Array(N).fill(1), shown: N, filtered: false,
  matches: [], isMatch: null, match: -1, cameFrom: null, anomaly: 0, quiet: false,
};
const painters = [];
let frame = 0;
const still = window.matchMedia('(prefers-reduced-motion: reduce)');

function onScreen(canvas) {                             // canvases outside the screen are drawn on scrolling
  const box = canvas.getBoundingClientRect();
  return box.bottom > -100 && box.top < window.innerHeight + 100;
}
window.addEventListener('scroll', () => redraw(), { passive: true });

function redraw() {
  if (!frame) frame = requestAnimationFrame(() => { frame = 0; for (const [canvas, paint] of painters) if (onScreen(canvas)) paint(); placeCursor(); });
}

function setWindow(t0, t1) {
  const most = WHOLE[1] - WHOLE[0];
  const span = Math.min(Math.max(t1 - t0, NARROWEST_US), most);
  const start = Math.min(Math.max((t0 + t1 - span) / 2, WHOLE[0]), WHOLE[1] - span);
  tip.hidden = true;
  view.t0 = start;
  view.t1 = start + span;
  chooseRows();
  redraw();
}

let gliding = 0;
function glide(t0, t1) {                                // animate the change of the period
  cancelAnimationFrame(gliding);
  if (still.matches) { setWindow(t0, t1); return; }
  const from = [view.t0, view.t1];
  const began = performance.now();
  const step = (now) => {
    const done = Math.min(1, (now - began) / 220);
    const ease = 1 - (1 - done) ** 3;
    setWindow(from[0] + (t0 - from[0]) * ease, from[1] + (t1 - from[1]) * ease);
    if (done < 1) gliding = requestAnimationFrame(step);
  };
  gliding = requestAnimationFrame(step);
}

function zoom(factor, at = (view.t0 + view.t1) / 2) {
  cancelAnimationFrame(gliding);
  const span = Math.min(Math.max((view.t1 - view.t0) * factor, NARROWEST_US), WHOLE[1] - WHOLE[0]);
  const share = (at - view.t0) / (view.t1 - view.t0);
  setWindow(at - span * share, at + span * (1 - share));
}

function pan(share) {
  cancelAnimationFrame(gliding);
  const move = (view.t1 - view.t0) * share;
  setWindow(view.t0 + move, view.t1 + move);
}

const fit = () => glide(...WHOLE);

function windowOf(rows) {                               // a period that shows these operations well
  let from = Infinity;
  let to = -Infinity;
  for (const row of rows) {
    from = Math.min(from, ops.call_us[row]);
    to = Math.max(to, ops.outcome[row] === 2 ? ops.call_us[row] : ops.end_us[row]);
  }
  const around = Math.max((to - from) * 0.25, AROUND_US);
  return [from - around, to + around];
}

function show(row) {                                    // scroll to an operation, with as little change as possible
  const span = view.t1 - view.t0;
  const call = ops.call_us[row];
  const took = Math.max(AROUND_US / 40, (ops.outcome[row] === 2 ? call : ops.end_us[row]) - call);
  if (span > took * 250) { const around = Math.max(took * 60, AROUND_US / 2); glide(call - around, call + took + around); return; }
  if (call < view.t0 + span * 0.04 || call + took > view.t1 - span * 0.04) glide(call + took / 2 - span / 2, call + took / 2 + span / 2);
}
