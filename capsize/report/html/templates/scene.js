// Draws across the lanes of the small timeline: an arrow for each message, and a line at the instant of each violation.
document.querySelectorAll('.scene').forEach((scene) => {
  const make = (name, attributes) => {
    const node = document.createElementNS('http://www.w3.org/2000/svg', name);
    for (const [key, value] of Object.entries(attributes)) node.setAttribute(key, value);
    return node;
  };
  const overlay = make('svg', { class: 'through', 'aria-hidden': 'true' });
  const tip = make('marker', { id: 'scene-tip', viewBox: '0 0 8 8', refX: 13, refY: 4, markerWidth: 6, markerHeight: 6, orient: 'auto' });
  tip.append(make('path', { d: 'M0 0 8 4 0 8z' }));
  scene.append(overlay);
  new ResizeObserver(() => {
    const frame = scene.getBoundingClientRect();
    const at = (step) => { const dot = step.firstElementChild.getBoundingClientRect(); return [dot.left + dot.width / 2 - frame.left, dot.top + dot.height / 2 - frame.top]; };
    const bottom = scene.querySelector('figcaption').getBoundingClientRect().top - frame.top;
    const steps = [...scene.querySelectorAll('[data-message]')];
    overlay.replaceChildren(tip);
    for (const dot of scene.querySelectorAll('.violation > .dot')) {
      const [x] = at(dot.parentElement);
      overlay.append(make('line', { class: 'instant', x1: x, x2: x, y1: 0, y2: bottom }));
    }
    for (const arrival of steps.filter((step) => !step.dataset.sent)) {
      const sent = steps.find((step) => step.dataset.sent && step.dataset.message === arrival.dataset.message);
      if (!sent) continue;
      const [[x1, y1], [x2, y2]] = [at(sent), at(arrival)];
      overlay.append(make('line', { class: 'message', x1, y1, x2, y2, 'marker-end': 'url(#scene-tip)' }));
    }
  }).observe(scene);
});

// Without a clipboard, "Copy as text" selects the text, so that must be visible.
document.querySelector('[data-copy=issue]')?.addEventListener('click', () => {
  const show = () => { const text = document.getElementById('issue'); text.parentElement.open = true; text.scrollIntoView(); };
  if (navigator.clipboard) navigator.clipboard.writeText(document.getElementById('issue').textContent).catch(show); else show();
});
