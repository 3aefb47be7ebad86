// Colours of the theme, hatches, canvases in the screen's resolution, and the time axis.
let ink = {};

function readTheme() {
  const probe = document.createElement('span');
  probe.hidden = true;
  document.body.append(probe);
  const names = ['ink', 'muted', 'line', 'card', 'ok', 'ok-soft', 'ok-ink', 'fail', 'info', 'info-soft', 'fault', 'leader',
    'leader-ink', 'candidate', 'follower', 'down', 'accent', 'mark', 'stripe'];
  ink = {};
  for (const name of names) {
    probe.style.color = `var(--${name})`;
    ink[name.replace('-', '_')] = getComputedStyle(probe).color;
  }
  probe.remove();
  ink.infoHatch = hatch(ink.info, ink.info_soft, 1);
  ink.downHatch = hatch(ink.down, 'transparent', -1);
}

function hatch(stroke, fill, direction) {
  const size = 6;
  const tile = document.createElement('canvas');
  tile.width = tile.height = size;
  const pen = tile.getContext('2d');
  if (fill !== 'transparent') { pen.fillStyle = fill; pen.fillRect(0, 0, size, size); }
  pen.strokeStyle = stroke;
  pen.lineWidth = 1.6;
  for (const shift of [-size, 0, size]) {
    pen.beginPath();
    pen.moveTo(shift, direction > 0 ? size : 0);
    pen.lineTo(shift + size, direction > 0 ? 0 : size);
    pen.stroke();
  }
  return pen.createPattern(tile, 'repeat');
}

const zoomOf = (node) => node.currentCSSZoom || 1;      // timeline.css magnifies the drawings on wide screens

function pointIn(node, event) {                         // the pointer's position in pixels of the drawing
  const box = node.getBoundingClientRect();
  const scale = box.width ? node.clientWidth / box.width : 1;
  return [(event.clientX - box.left) * scale, (event.clientY - box.top) * scale];
}

function prepare(canvas, height) {                      // size a canvas to its box; returns its pen
  const width = canvas.clientWidth;
  const density = Math.min((printing() ? 2 : window.devicePixelRatio || 1) * zoomOf(canvas), 3);
  if (canvas.width !== Math.round(width * density) || canvas.height !== Math.round(height * density)) {
    canvas.width = Math.round(width * density);
    canvas.height = Math.round(height * density);
    canvas.style.height = `${height}px`;
  }
  const pen = canvas.getContext('2d');
  pen.setTransform(density, 0, 0, density, 0, 0);
  pen.clearRect(0, 0, width, height);
  pen.font = '11px system-ui, sans-serif';
  pen.textBaseline = 'middle';
  return { pen, width, height };
}

const printing = () => 'print' in document.documentElement.dataset;
const longestName = Math.max(0, ...[...raw.nodes.map((node) => node.name), ...raw.lanes].map((name) => (name || 'clients').length));
const gutter = () => Math.max(window.innerWidth < 700 ? 50 : 64, Math.min(9 * longestName + 9, window.innerWidth / 3, 200));

function axis(pen, left, width, top, bottom, label) {   // vertical lines at round times; label: y of the words
  const room = Math.max(80, pen.measureText(time(END)).width + 30);
  pen.strokeStyle = ink.line;
  pen.fillStyle = ink.muted;
  pen.lineWidth = 1;
  pen.beginPath();
  for (const [t, text] of ticks(view.t0, view.t1, (width - left) / room)) {
    const x = Math.round(xOf(t, width)) + 0.5;
    pen.moveTo(x, top);
    pen.lineTo(x, bottom);
    if (label !== undefined && x + 4 + pen.measureText(text).width < width) pen.fillText(text, x + 4, label);
  }
  pen.stroke();
}

// The first of these texts that fits, else "". A label is never cut; the pointer shows what has no room.
const fitting = (pen, room, ...texts) => texts.find((text) => pen.measureText(text).width <= room) ?? '';
