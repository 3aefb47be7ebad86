// Returns the labels of a report that are cut, overlap, or show markup: in the document, and on its canvases.
() => {
  const problems = [];
  const findOverlaps = (labels) => {
    labels.sort((a, b) => a.top - b.top);
    labels.forEach((a, k) => {
      for (let j = k + 1; j < labels.length && labels[j].top < a.bottom; j++) {
        const b = labels[j];
        if (Math.min(a.right, b.right) - Math.max(a.left, b.left) > 1.5) problems.push(`overlap: ${a.text} | ${b.text}`);
      }
    });
  };

  const layers = new Map();                             // what scrolls by itself is compared only with itself
  const walker = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT);
  while (walker.nextNode()) {
    const { parentElement: parent, data } = walker.currentNode;
    const text = data.trim();
    if (!text || !parent.checkVisibility() || parent.closest('.visually-hidden, #cursor')) continue;
    const isQuoted = parent.closest('pre, samp, #log-lines, .tree, table.data');
    if (!isQuoted && /`| -> |^[LFCP?]\d+\??$/.test(text)) problems.push(`markup: ${text}`);
    let frame = parent;
    while (frame.parentElement && !frame.matches('.band, .card') && getComputedStyle(frame).overflowX === 'visible') frame = frame.parentElement;
    const scrolls = getComputedStyle(frame).overflowX === 'auto';
    const layer = scrolls ? frame : document.body;
    if (!layers.has(layer)) layers.set(layer, []);
    const room = frame.getBoundingClientRect();
    const range = new Range();
    range.selectNodeContents(walker.currentNode);
    for (const { left, right, top, bottom, height } of range.getClientRects()) {
      const letters = { text, left, right, top: top + height / 5, bottom: bottom - height / 5 };
      const isPastTheEnd = right > Math.min(room.right, window.innerWidth) + 1 || letters.bottom > room.bottom + 1;
      if (left < room.left - frame.scrollLeft - 1 || (isPastTheEnd && !scrolls)) problems.push(`cut: ${text}`);
      layers.get(layer).push(letters);
    }
  }

  const { fillText } = CanvasRenderingContext2D.prototype;
  CanvasRenderingContext2D.prototype.fillText = function record(text, x, y) {
    const right = x + this.measureText(text).width;
    if (text && (text.endsWith('…') || x < 0 || right > this.canvas.clientWidth + 1)) problems.push(`cut: ${text}`);
    if (!layers.has(this.canvas)) layers.set(this.canvas, []);
    if (text) layers.get(this.canvas).push({ text, left: x, right, top: y - 4, bottom: y + 4 });
    fillText.call(this, text, x, y);
  };
  try { window.capsize.paint(); } finally { CanvasRenderingContext2D.prototype.fillText = fillText; }

  layers.forEach(findOverlaps);
  return [...new Set(problems)];
}
