// What is drawn on top of the timeline's bars.
function paintMarks(pen, width) {                       // search matches, the proof, the selection, on top of the bars
  const left = gutter();
  const box = (i, colour, thick, around) => {
    const { y, h } = laneOf(i);
    const x0 = Math.max(xOf(ops.call_us[i], width), left - 9);
    const x1 = Math.min(Math.max(xOf(ops.end_us[i], width), xOf(ops.call_us[i], width) + 2), width + 9);
    if (x1 < left || x0 > width || !view.mask[i]) return null;
    pen.strokeStyle = colour;
    pen.lineWidth = thick;
    pen.strokeRect(x0 - around, y + 1 - around / 2, x1 - x0 + 2 * around, Math.max(h - 3, 1) + around);
    return { i, x0, x1, y: y + h / 2, colour };
  };
  for (const marked of [view.matches, view.failed]) if (marked.length <= 3000) for (const i of marked) box(i, ink.mark, 1.5, 1);
  if (view.hover >= 0 && view.hover !== view.selected) box(view.hover, ink.muted, 1, 1);
  const chosen = view.selected >= 0 && box(view.selected, ink.ink, 2.5, 3);
  raw.anomalies.forEach((anomaly, a) => {                 // where a node violated an invariant: a ring on its lane
    for (const [t, name] of anomaly.moments) {
      const row = rows.find((item) => item.kind === 'node' && item.name === name);
      if (!row) continue;
      pen.strokeStyle = ink.accent;
      pen.lineWidth = a === view.anomaly ? 3 : 1.5;
      pen.beginPath();
      pen.arc(xOf(t, width), row.y + 11.5, a === view.anomaly ? 10 : 7, 0, 7);
      pen.stroke();
    }
  });
  const { focus, rows: proof, moments } = raw.anomalies[view.anomaly] ?? {};
  if (focus && !proof.length && !moments.length) {        // a stall or a crash: a frame around its nodes and its time
    pen.strokeStyle = ink.accent;
    pen.lineWidth = 2;
    for (const name of focus.nodes) {
      const its = rows.filter((row) => row.name === name);
      const x = xOf(focus.start, width);
      if (its.length) pen.strokeRect(x, its[0].y, Math.max(xOf(focus.end, width) - x, 2), its.at(-1).y + its.at(-1).h - its[0].y + 1);
    }
  }
  const named = [];                                       // names only for the anomaly that is being looked at
  for (const [i, list] of proves) {
    const mine = list.includes(view.anomaly);
    const drawn = box(i, ink.accent, mine ? 2 : 1, 2);
    if (drawn && mine) named.push(drawn);
  }
  if (chosen && !named.some(({ i }) => i === chosen.i)) named.push(chosen);
  paintBarLabels(pen, paintNames(pen, named, width));
  paintOrder(pen, width, true);
}

function paintNames(pen, named, width) {                // "#93" beside each bar, where it hides no other name or bar of these
  const taken = named.map(({ x0, x1, y }) => [x0 - 4, x1 + 4, y]);
  taken.push(...rows.flatMap((row) => (row.labels ?? []).map(([from, to]) => [from, to, row.y + 11])));
  const others = taken.length;
  pen.font = '700 10px system-ui, sans-serif';
  for (const { i, x0, x1, y, colour } of named) {
    const w = pen.measureText(nameOf(i)).width + 8;
    const places = [0, -14, 14].flatMap((dy) => [[x0 - w - 8, y + dy], [x1 + 8, y + dy], [Math.max(x0, gutter()), y + dy]]);
    const free = ([x, at]) => x >= gutter() && x + w <= width && !taken.some(([from, to, other]) => x < to && x + w > from && Math.abs(at - other) < 13);
    if (!places.some(free)) continue;
    const [x, at] = places.find(free);
    taken.push([x, x + w, at]);
    pen.fillStyle = colour;
    pen.fillRect(x, at - 6.5, w, 13);
    pen.fillStyle = ink.card;
    pen.fillText(nameOf(i), x + 4, at + 0.5);
  }
  pen.font = '11px system-ui, sans-serif';
  return taken.slice(others);
}
