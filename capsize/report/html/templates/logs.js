// The nodes' logs, merged in time, with the faults and anomalies between their lines. Only a few hundred lines are in the document.
const logBox = document.getElementById('log-lines');
const logForm = document.getElementById('log-filters');
const LOG_PAGE = 150;
const LEVELS = ['', 'warning', 'error', 'crash'];
const logs = { all: [], kept: [], at: null, search: '' };

const logTime = ({ focus, operations }) => (operations.length ? focus.at : Math.min(focus.cause ?? focus.at, focus.at));     // a node may stop long before a stall counts

function readLogs() {
  const nodes = [...logForm.querySelectorAll('[name=file]')].map((box) => box.dataset.node);
  const events = [
    ...raw.bands.filter((band) => band.shades).flatMap((band) => [
      { t: band.start, text: `fault: ${band.text}`, event: 'fault' },
      ...(band.end < END ? [{ t: band.end, text: `end of ${band.text}`, event: 'fault' }] : [])]),
    ...raw.experiments.flatMap(([start, end, outcome]) => [{ t: start, text: 'liveness experiment: the faults are held', event: 'fault' }, { t: end, text: `end of the experiment: ${outcome}`, event: 'fault' }]),
    ...raw.anomalies.filter((anomaly) => anomaly.focus).map(({ name, key, focus }) => ({ t: focus.at, text: `✗ ${name}${key && ` on key ${brief(key)}`}`, event: 'wrong' })),
    ...raw.anomalies.filter((anomaly) => anomaly.focus && logTime(anomaly) < anomaly.focus.at).map((anomaly) => ({ t: logTime(anomaly), text: `✗ ${anomaly.focus.causeText}`, event: 'wrong' })),
  ].sort((a, b) => a.t - b.t);
  let next = 0;
  for (const [file, t, rough, level, text] of JSON.parse(document.getElementById('log-data').textContent)) {
    while (t !== null && next < events.length && events[next].t < t) logs.all.push(events[next++]);
    logs.all.push({ file, node: nodes[file], t, rough, level, text });
  }
  logs.all = logs.all.concat(events.slice(next));
}

function logRow(line) {
  const row = el('div', undefined, line.event ?? LEVELS[line.level]);
  const when = line.t === null ? '' : line.rough ? `~${time(line.t, 1)}` : time(line.t);
  const text = el('span');
  const from = logs.search && !line.event ? line.text.toLowerCase().indexOf(logs.search) : -1;
  const to = from + logs.search.length;
  text.append(...(from < 0 ? [line.text] : [line.text.slice(0, from), el('mark', line.text.slice(from, to)), line.text.slice(to)]));
  const link = line.t !== null && line.t >= 0 ? Object.assign(el('a', when, 'jump'), { href: `#at-${(line.t / 1e6).toFixed(3)}`, tabIndex: -1 }) : el('i', when);
  row.append(link, el('b', line.node ?? ''), text);
  return row;
}

function showLogLines(middle, share = 0.7) {             // this line stands at that share of the box's height
  const from = Math.max(0, middle - LOG_PAGE);
  const to = Math.min(logs.kept.length, middle + LOG_PAGE);
  const shown = logs.kept.slice(from, to).map(logRow);
  logBox.replaceChildren(...shown);
  const more = (text, at, place) => button(text, () => { showLogLines(at, place); logBox.focus({ preventScroll: true }); });
  if (from > 0) logBox.prepend(more('earlier lines', from, 0.9));
  if (to < logs.kept.length) logBox.append(more('later lines', to, 0.1));
  logBox.scrollTop = (shown[middle - from]?.offsetTop ?? 0) - logBox.clientHeight * share;
}

function filterLogs() {
  const files = new Set([...logForm.querySelectorAll('[name=file]:checked')].map((box) => Number(box.value)));
  const least = logForm.problems.checked ? 1 : 0;
  logs.search = logForm.search.value.trim().toLowerCase();
  logs.kept = logs.all.filter((line) => (line.event ? !logs.search || line.event === 'wrong'
    : files.has(line.file) && line.level >= least && (!logs.search || line.text.toLowerCase().includes(logs.search))));
  const [kept, all] = [logs.kept, logs.all].map((lines) => lines.filter((line) => !line.event).length);
  document.getElementById('log-count').textContent = `${kept < all ? `${thousands(kept)} of ` : ''}${thousands(all)} line${all === 1 ? '' : 's'}`;
  showLogsAt(logs.at);
}

function showLogsAt(t) {                                // null: from the first line on
  if (!logBox) return;
  logs.at = t;
  showLogLines(t === null ? 0 : Math.max(0, logs.kept.findLastIndex((line) => line.t === null || line.t <= t)));
}

function goToLogs(t) {
  showLogsAt(t);
  document.getElementById('logs').scrollIntoView();
  logBox.focus({ preventScroll: true });
}

function anomalyTime() {
  const anomaly = [raw.anomalies[view.anomaly], ...raw.anomalies].find((each) => each?.focus);
  return anomaly ? logTime(anomaly) : null;
}

function openLogs() {
  if (!logBox) return;
  readLogs();
  logs.at = anomalyTime();
  filterLogs();
  logForm.addEventListener('submit', (event) => event.preventDefault());
  logForm.addEventListener('input', filterLogs);
  document.getElementById('log-anomaly')?.addEventListener('click', () => showLogsAt(anomalyTime()));
}
