// An order of operations as a line through their bars: the longest one of a proof, or one of the selected key.
let orderOfRow = null;

function keyOrderOf(row) {                              // the rows of the order that contains this row
  if (!orderOfRow) {
    orderOfRow = new Map();
    for (const indexes of raw.key_orders?.orders ?? []) {
      const order = indexes.map(rowOf.get).filter((item) => item !== undefined);
      for (const item of order) orderOfRow.set(item, order);
    }
  }
  return orderOfRow.get(row);
}

function shownOrder() {                                 // {rows, refused}, or null
  const anomaly = raw.anomalies[view.anomaly];
  if (anomaly?.orders && anomaly.rows.length === anomaly.bars) {
    const [points, refused] = anomaly.orders.lines[anomaly.orders.longest];
    return { rows: points.map(([place]) => anomaly.rows[place]), refused: refused.map(([place]) => anomaly.rows[place]) };
  }
  const order = keyOrderOf(view.selected);
  return order ? { rows: order, refused: [] } : null;
}

// Times that never decrease, each inside its operation. An unknown outcome may take effect after its bar has ended.
function timesOf(order) {
  const latest = order.map((row) => (ops.outcome[row] === 2 ? Infinity : ops.call_us[row] + ops.took_us[row]));
  for (let k = order.length - 2; k >= 0; k--) latest[k] = Math.min(latest[k], latest[k + 1]);
  let t = -Infinity;
  return order.map((row, k) => {
    const soonest = Math.max(t, ops.call_us[row]);
    let sharing = 1;                                    // points that must fit before the same answer
    while (latest[k + sharing] === latest[k]) sharing++;
    t = soonest + Math.max(0, Math.min(latest[k], ops.end_us[row]) - soonest) * 0.88 / sharing;     // late: behind the bar's text
    return t;
  });
}

function paintOrder(pen, width, onTop) {                // the line goes under the bars, its points on top of them
  const order = shownOrder();
  if (!order) return;
  const times = timesOf(order.rows);
  const point = (row, t) => [xOf(t, width), laneOf(row).y + laneOf(row).h / 2];
  const points = order.rows.map((row, k) => point(row, times[k]));
  const stroke = (path, colour, dash) => {
    pen.beginPath();
    for (const [x, y] of path) pen.lineTo(x, y);
    pen.strokeStyle = colour;
    pen.setLineDash(dash);
    pen.stroke();
    pen.setLineDash([]);
  };
  pen.lineWidth = 1.5;
  if (!onTop) stroke(points, ink.mark, []);
  for (const [x, y] of onTop ? points : []) {
    pen.fillStyle = ink.card;
    pen.fillRect(x - 2.5, y - 7, 5, 14);
    pen.fillStyle = ink.mark;
    pen.fillRect(x - 1.5, y - 6, 3, 12);
  }
  for (const row of order.refused) {
    const soonest = Math.max(times.at(-1) ?? -Infinity, ops.call_us[row]);
    const [x, y] = point(row, soonest + Math.max(0, ops.end_us[row] - soonest) * 0.8);
    if (!onTop && points.length && Math.abs(x - points.at(-1)[0]) < 1e5) stroke([points.at(-1), [x, y]], ink.accent, [5, 4]);
    if (!onTop) continue;
    pen.fillStyle = ink.accent;
    pen.beginPath(); pen.arc(x, y, 6.5, 0, 7); pen.fill();
    stroke([[x - 3, y - 3], [x + 3, y + 3]], ink.card, []);
    stroke([[x + 3, y - 3], [x - 3, y + 3]], ink.card, []);
  }
}

function orderText(row) {                               // the operation's place in the order that is drawn
  const order = keyOrderOf(row);
  if (!order) return raw.key_orders && ops.outcome[row] === 0 ? 'not drawn for this key' : '';
  const at = order.indexOf(row);
  const beside = [at > 0 && `after ${nameOf(order[at - 1])}`, at + 1 < order.length && `before ${nameOf(order[at + 1])}`].filter(Boolean);
  return `${beside.join(', ') || 'alone'}, in one order that the model ${raw.key_orders.model} allows`;
}
