// The selected fault: what happened, what the nodes did, and which operations failed during it.
const MAX_NAMED = 12;

function faultAt(x, y) {                                // the band under a point of the board, -1 if none
  const lane = Math.floor((y - AXIS) / BAND);
  if (x < gutter()) return -1;
  if (y < AXIS) return scenarioAt(x, y);
  if (view.quiet) return hitAt(x, y);
  return bands.findLastIndex((band) => band.lane === lane && x >= band.left - 2 && x <= band.right + 2);
}

function during(band) {                                 // how many operations overlap the fault, and those without "ok"
  const failed = [];
  let all = 0;
  for (let i = 0; i < N && ops.call_us[i] <= band.end; i++) {
    if (ops.call_us[i] + Math.max(ops.took_us[i], 0) < band.start) continue;
    all++;
    if (ops.outcome[i] !== 0) failed.push(i);
  }
  return { all, failed };
}

function selectFault(number, options = {}) {
  select(-1);
  const band = bands[number];
  view.fault = number;
  const { all, failed } = band.landed ? during(band) : { all: 0, failed: [] };
  view.failed = failed;
  const about = document.getElementById(`fault-${number}`).content.cloneNode(true);
  openPanel();
  panel.append(el('h3', brief(band.text, 120)), about);
  if (band.landed) panel.querySelector('details').before(...failures(all, failed), ...nodesDuring(band));
  const around = Math.max((band.end - band.start) * 0.15, LENGTH * 0.01);
  const zoomTo = () => glide(band.start - around, band.end + around);
  const box = el('div', undefined, 'buttons');
  if (logBox) box.append(button('logs', () => goToLogs(band.start)));
  box.append(button('zoom to it', zoomTo), button('close', () => { select(-1); board.focus({ preventScroll: true }); }, 'Escape'));
  panel.append(box);
  said.textContent = `Fault ${band.text}, from ${time(band.start)}; ${failed.length} of ${all} operations without ok`;
  view.moment = band.start;
  moveCursor(null);
  if (options.zoom) zoomTo();
}

function failures(all, failed) {
  const whom = `operation${all === 1 ? '' : 's'}${raw.sampled ? ' that are drawn' : ''}`;
  const title = el('h4', all ? `${failed.length ? thousands(failed.length) : 'None'} of the ${thousands(all)} ${whom} during it failed or stayed unknown` : 'No operation ran during it');
  const kinds = new Map();
  for (const i of failed) {
    const kind = `${OUTCOME[ops.outcome[i]]}${ops.node[i] < 0 ? '' : ` on ${brief(word(ops.node[i]))}`}${ops.error[i] < 0 ? '' : `: ${brief(word(ops.error[i]), 60)}`}`;
    if (!kinds.has(kind)) kinds.set(kind, []);
    kinds.get(kind).push(i);
  }
  const list = el('ul', undefined, 'failed');
  const sorted = [...kinds].sort((a, b) => b[1].length - a[1].length);
  const groups = sorted.slice(0, MAX_NAMED).map(([kind, rows]) => [`${thousands(rows.length)} × ${kind} `, rows]);
  if (sorted.length > MAX_NAMED) groups.push(['other errors ', sorted.slice(MAX_NAMED).flatMap(([, rows]) => rows)]);
  for (const [text, rows] of groups) {
    const item = el('li', text);
    const name = (from, to) => {
      const links = rows.slice(from, to).map((i) => Object.assign(el('a', nameOf(i), 'jump'), { href: `#op-${ops.index[i]}` }));
      for (const link of links) item.append(link, ' ');
      if (to < rows.length) item.append(button(`${thousands(rows.length - to)} more`, (event) => { event.target.remove(); name(to, to + 200).focus(); }));
      return links[0];
    };
    name(0, 6);
    list.append(item);
  }
  return [title, list];
}

function nodesDuring(band) {
  const events = raw.nodes.flatMap((node) => node.marks
    .filter(([t, event]) => t >= band.start && t <= band.end && event !== 'become_candidate' && event !== 'snapshot_taken')
    .map(([t, , text]) => [t, `${time(t)} ${node.name} ${text}`])).sort((a, b) => a[0] - b[0]);
  if (!events.length) return [];
  const list = el('ul');
  list.append(...events.slice(0, MAX_NAMED).map(([, text]) => el('li', text)));
  if (events.length > MAX_NAMED) list.append(el('li', `${events.length - MAX_NAMED} more`, 'quiet'));
  return [el('h4', 'On the nodes'), list];
}

function stepFault(direction) {
  if (!bands.length) return;
  const from = view.fault >= 0 ? view.fault : direction > 0 ? -1 : 0;
  goToFault((from + direction + bands.length) % bands.length);
}

function goToFault(number) {
  selectFault(number, { zoom: true });
  document.getElementById('timeline').scrollIntoView();
  panel.focus({ preventScroll: window.innerWidth > 1000 });
}

document.querySelectorAll('[data-fault]').forEach((node) => node.addEventListener('click', () => goToFault(Number(node.dataset.fault))));
