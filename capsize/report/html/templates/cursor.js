// One cursor through the timeline and the plots. It follows the pointer, and returns to the moment that was chosen.
const block = document.getElementById('axis');
const cursor = document.getElementById('cursor');
const cursorInAll = document.getElementById('cursor-in-all');

function moveCursor(t) {                                // no canvas is painted, so this is cheap for any history
  view.cursor = t ?? view.moment;
  placeCursor();
}

function placeCursor() {
  const t = view.cursor;
  cursorInAll.hidden = t === null || t < WHOLE[0] || t > WHOLE[1];
  cursor.hidden = t === null || t < view.t0 || t > view.t1;
  if (t === null) return;
  const width = board.clientWidth;
  cursorInAll.style.left = `${xInAll(t, width)}px`;
  cursor.style.left = `${xOf(t, width)}px`;
  cursor.classList.toggle('late', xOf(t, width) > width * 0.6);
  cursor.firstChild.textContent = time(t, file?.own ? undefined : view.t1 - view.t0 < 50_000 ? 6 : 3);
}

function showMoment(timeUs) {                           // put the cursor there and pan to it; the page does not scroll
  if (!Number.isFinite(timeUs)) return;
  view.moment = timeUs;
  cancelAnimationFrame(gliding);
  const span = view.t1 - view.t0;
  if (timeUs < view.t0 + span * 0.1 || timeUs > view.t1 - span * 0.1) setWindow(timeUs - span / 2, timeUs + span / 2);
  moveCursor(null);
}

block.addEventListener('pointermove', (event) => {
  const [x] = pointIn(board, event);
  moveCursor(x < gutter() ? null : event.target === strip ? tInAll(x) : tOf(x));
});
block.addEventListener('pointerleave', () => moveCursor(null));
