// The details of the selected operation, and the state of the cluster at its end.
const panel = document.getElementById('details');
const said = document.getElementById('said');
const MEANING = {
  ok: 'It happened.',
  fail: 'It did not happen and never will.',
  info: 'Outcome unknown: it may take effect at any time after the call, or never.',
};

function el(tag, text, className) {
  const node = document.createElement(tag);
  if (text !== undefined) node.textContent = text;
  if (className) node.className = className;
  return node;
}

function button(text, action, title) {
  const node = el('button', text);
  node.type = 'button';
  if (title) node.title = title;
  node.addEventListener('click', action);
  return node;
}

function select(row, options = {}) {
  Object.assign(view, { selected: row, hover: -1, fault: -1, failed: [], moment: row >= 0 ? ops.call_us[row] : null });
  tip.hidden = true;
  moveCursor(null);
  const hash = row >= 0 ? `#op-${ops.index[row]}` : ' ';
  if (!options.fromHash && location.hash !== hash.trim()) history.replaceState(null, '', row >= 0 ? hash : location.pathname + location.search);
  if (row >= 0 && !view.mask[row]) clearFilters();
  const parts = proves.get(row) || [];
  if (parts.length && !parts.includes(view.anomaly)) view.anomaly = parts[0];
  fillDetails(row);
  if (row >= 0) show(row);
  if (row >= 0 && document.activeElement === board) showRow(laneOf(row));
  redraw();
}

function showRow(place) {                               // scroll the page if this row of the timeline is off the screen
  if (!place) return;
  const y = board.getBoundingClientRect().top + place.y * zoomOf(board);
  if (y < 0 || y > window.innerHeight - 30) window.scrollBy(0, y - window.innerHeight / 2);
}

function openPanel() {
  panel.replaceChildren();
  panel.classList.add('open');
  panel.scrollTop = 0;
}

function fillDetails(row) {
  if (row < 0) {
    panel.classList.remove('open');
    panel.replaceChildren();
    return;
  }
  openPanel();
  const outcome = OUTCOME[ops.outcome[row]];
  const call = ops.call_us[row];
  const took = ops.took_us[row];
  const title = el('h3', `${nameOf(row)} ${brief(describe(row, true), 120)}`);
  panel.append(title, el('p', `${outcome}. ${MEANING[outcome]}`, `outcome ${outcome}`));
  for (const a of proves.get(row) || []) {
    if (raw.anomalies[a].wrong === row && raw.claims[a]) panel.append(el('p', raw.claims[a], 'invalid'));
    panel.append(button(`Part of ${raw.anomalies[a].name}: back to the explanation`, () => back(a), 'key b'));
  }
  const list = el('dl');
  const add = (name, text) => { if (text !== '' && text !== null) list.append(el('dt', name), el('dd', String(text))); };
  add('final read', ops.final[row] > 0 ? 'after recovery' : '');
  add('in the file', placeOf(row));
  add('client', `${clientOf(row)}${ops.node[row] < 0 ? '' : ` on ${brief(word(ops.node[row]))}`}`);
  add('key', brief(word(ops.key[row]), 80));
  add('request', `${word(ops.f[row])} ${argumentOf(row)}`.trim());
  add('result', ops.outcome[row] === 0 ? (isRead[ops.f[row]] ? value(ops.result[row]) : answerOf(row)) || 'done' : '');
  add('error', word(ops.error[row]));
  if (raw.timed) add('called', exactTime(row, false));
  if (raw.timed) add(outcome === 'info' ? 'gave up' : 'answered', took < 0 ? 'never' : `${exactTime(row, true)}, after ${length(took)}`);
  if (raw.timed && file?.adjusted) add('note', 'The times of this file run back in places; there they were moved forward.');
  add('order', orderText(row));
  add('served by', word(ops.served_by[row]));
  add('term', ops.term[row] < 0 ? '' : ops.term[row]);
  add('log index', ops.log_index[row] < 0 ? '' : ops.log_index[row]);
  add('other', word(ops.extra[row]));
  const until = took < 0 ? call : call + took;
  if (bands.length) add('active faults', faultsAt(call, until).map((band) => band.text).join('; ') || 'none');
  panel.append(list);
  panel.append(clusterAt(until), neighbours(row));
  said.textContent = `Operation ${title.textContent}, ${outcome}, client ${ops.process[row]}, at ${time(call)}`;
}

function clusterAt(t) {
  const table = el('table', undefined, 'then');
  table.append(el('caption', `The nodes at ${time(t)}`));
  for (const node of raw.nodes) {
    const { role, text, commit } = stateAt(node, t);
    if (role === 'unknown' && !commit) continue;
    const line = el('tr');
    line.append(el('th', node.name), el('td', `${text}${commit && `, ${commit}`}`));
    if (role === 'leader') line.className = 'leads';
    table.append(line);
  }
  return table.rows.length ? table : el('span');
}

function neighbours(row) {
  const box = el('div', undefined, 'buttons');
  if (ops.key[row] >= 0) {
    box.append(button('◂ same key', () => stepKey(-1), 'key k'), button('same key ▸', () => stepKey(1), 'key j'));
    box.append(button('only this key', () => { form.key.value = word(ops.key[row]); applyFilters(); }));
  }
  if (logBox) box.append(button('logs', () => goToLogs(ops.end_us[row])));
  box.append(button('zoom to it', () => glide(...windowOf([row]))), button('close', () => { select(-1); board.focus(); }, 'Escape'));
  return box;
}

function stepKey(direction) {                           // the next shown operation on the same key, by call time
  const from = view.selected;
  if (from < 0) return;
  for (let i = from + direction; i >= 0 && i < N; i += direction) {
    if (ops.key[i] === ops.key[from] && view.mask[i]) { select(i); return; }
  }
}

function stepLane(direction) {                          // the next shown operation of the client, or else of its lane
  const from = view.selected >= 0 ? view.selected : Math.min(firstCall((view.t0 + view.t1) / 2), N - 1);
  if (from < 0) return;
  if (view.selected < 0) { select(from); return; }
  for (let i = from + direction; raw.shared_lanes && i >= 0 && i < N; i += direction) {
    if (ops.process[i] === ops.process[from] && view.mask[i]) { select(i); return; }
  }
  const list = laneRows[ops.lane[from]];
  for (let j = firstAt(list, ops.call_us, ops.call_us[from]); j >= 0 && j < list.length; j += direction) {
    if (list[j] !== from && view.mask[list[j]] && Math.sign(list[j] - from) === direction) { select(list[j]); return; }
  }
}

function changeLane(direction) {                        // the operation nearest in time, one lane up or down
  const from = view.selected;
  if (from < 0) { stepLane(1); return; }
  const lanes = fullRows.filter((row) => row.kind === 'lane');
  let place = lanes.findIndex((row) => row.lane === ops.lane[from]) + direction;
  for (; place >= 0 && place < lanes.length; place += direction) {
    const list = laneRows[lanes[place].lane];
    const j = firstAt(list, ops.end_us, ops.call_us[from]);
    for (let k = Math.min(j, list.length - 1); k >= 0 && k < list.length; k++) if (view.mask[list[k]]) { select(list[k]); return; }
  }
}

function back(anomaly) {                                // from the timeline back to the sentence whose link was clicked
  const target = view.cameFrom && view.cameFrom.isConnected ? view.cameFrom : document.getElementById(`anomaly-${anomaly + 1}`);
  if (!target) return;
  for (let folded = target.closest('details'); folded; folded = folded.parentElement.closest('details')) folded.open = true;
  target.scrollIntoView({ block: 'center', behavior: still.matches ? 'auto' : 'smooth' });
  target.focus({ preventScroll: true });
}
