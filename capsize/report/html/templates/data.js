// The run's data as typed columns, and the texts of operations.
const raw = JSON.parse(document.getElementById('data').textContent);
const N = raw.count;
const OUTCOME = ['ok', 'fail', 'info'];
const READS = new Set(raw.reads);
const BEGIN = raw.first_us;
const END = raw.last_us > BEGIN ? raw.last_us : BEGIN + 1;
const LENGTH = END - BEGIN;
const WHOLE = [BEGIN - LENGTH * 0.01, END + LENGTH * 0.01];

const thousands = (number) => String(number).replace(/\B(?=(\d{3})+$)/g, ',');

let segmenter;                                          // made when needed: Intl is slow to load
function letters(text) {                                // as a reader counts them: an emoji of several characters is one
  if (/^[ -~·→]*$/.test(text)) return text.split('');
  segmenter ??= Intl.Segmenter && new Intl.Segmenter();
  return segmenter ? Array.from(segmenter.segment(text), (part) => part.segment) : [...text];
}

function brief(text, most = 32) {                       // shortened in its middle
  const all = text.length > most ? letters(text) : [];
  if (all.length <= most) return text;
  const cut = /… \([\d,]+ more characters\)( \(\d+\))?$/.exec(text);      // its end is already missing
  if (cut) return `${all.slice(0, most - 1).join('')}…${cut[1] ?? ''}`;
  return `${all.slice(0, most / 2).join('')}…${all.slice(1 - most / 2).join('')}`;
}

const keyCodes = new Set(raw.columns.key);
for (const code of [...keyCodes].filter((item) => item >= 0).slice(0, 500)) {
  const option = document.createElement('option');
  option.value = brief(String(raw.words[code]));
  document.getElementById('all-keys').append(option);
}

function column(name) {
  const list = raw.columns[name];
  const out = new Float64Array(N);
  if (list) out.set(list);
  else if (raw.constant[name]) out.fill(raw.constant[name]);
  return out;
}

const ops = {};
for (const name of ['index', 'call_us', 'took_us', 'process', 'f', 'key', 'argument', 'result', 'node', 'outcome',
  'error', 'term', 'log_index', 'served_by', 'extra', 'final', 'lane', 'call_rest_ns', 'end_rest_ns', 'line', 'more_lines', 'file']) ops[name] = column(name);
for (let i = 1; i < N; i++) ops.call_us[i] += ops.call_us[i - 1];
const wholeCalls = raw.file ? ops.call_us.slice() : ops.call_us;
for (let i = 0; raw.file && i < N; i++) {               // a file may count single nanoseconds
  ops.call_us[i] += ops.call_rest_ns[i] / 1000;
  if (ops.took_us[i] >= 0) ops.took_us[i] = Math.max(0, ops.took_us[i] + (ops.end_rest_ns[i] - ops.call_rest_ns[i]) / 1000);
}

// The bar of an operation ends with its answer; without an answer, it ends at the client's next operation. In a shared lane it is a stub.
ops.end_us = new Float64Array(N);
ops.category = new Uint8Array(N);                      // 0 write ok, 1 read ok, 2 fail, 3 info
const laneRows = raw.lanes.map(() => []);
const isRead = raw.words.map((word) => READS.has(word));
for (let i = 0; i < N; i++) {
  laneRows[ops.lane[i]].push(i);
  ops.category[i] = ops.outcome[i] === 0 ? (isRead[ops.f[i]] ? 1 : 0) : ops.outcome[i] + 1;
}
for (const rows of laneRows) {
  for (let j = 0; j < rows.length; j++) {
    const i = rows[j];
    const limit = j + 1 < rows.length ? ops.call_us[rows[j + 1]] : END;
    const end = ops.took_us[i] >= 0 ? ops.call_us[i] + ops.took_us[i] : raw.shared_lanes ? ops.call_us[i] + LENGTH / 100 : limit;
    ops.end_us[i] = Math.max(ops.call_us[i], Math.min(end, Math.max(limit, ops.call_us[i])));
  }
}
const rowOf = {                                         // the row of operation #index; undefined if it is not drawn
  get: (index) => { const row = firstIn(ops.index, index); return ops.index[row] === index ? row : undefined; },
};
const nameOf = (row) => `#${ops.index[row]}`;
const clientOf = (row) => `p${ops.process[row]}${raw.file?.clients[ops.process[row]] ? ` (${raw.file.clients[ops.process[row]]})` : ''}`;

// The anomalies of each operation: row -> [anomaly, …]
const proves = new Map();
raw.anomalies.forEach((anomaly, a) => {
  anomaly.rows = anomaly.operations.map((index) => rowOf.get(index)).filter((row) => row !== undefined);
  anomaly.rows.forEach((row) => {
    if (!proves.has(row)) proves.set(row, []);
    proves.get(row).push(a);
  });
});

const word = (code) => (code < 0 ? '' : String(raw.words[code]));
const value = (code) => (code < 0 ? '' : String(raw.values[code]));

const WRITES = ['write', 'put', 'append', 'enqueue'];   // as in operation_text.py, like `describe`
const argumentOf = (i) => value(ops.argument[i]) || (WRITES.includes(word(ops.f[i])) ? 'nil' : '');
const answerOf = (i) => (value(ops.result[i]) === 'nil' && (argumentOf(i) !== '' || ['acquire', 'release', 'delete'].includes(word(ops.f[i]))) ? '' : value(ops.result[i]));

function describe(i, withKey) {
  const f = word(ops.f[i]);
  const argument = argumentOf(i);
  const result = value(ops.result[i]);
  const key = withKey && ops.key[i] >= 0 ? ` [${brief(word(ops.key[i]))}]` : '';
  let text = f + key;
  if (f === 'txn') return `txn ${ops.outcome[i] === 0 ? result : argument}${ops.outcome[i] === 2 ? ' ?' : ''}`;
  if (f === 'cas') {
    const pair = /^\[(.*), (.*)\]$/.exec(argument);
    text += ' ' + (pair ? `${pair[1]} to ${pair[2]}` : argument);
    if (ops.outcome[i] === 0) return text + (result === 'false' ? ' → no match' : ' → swapped');
    return ops.outcome[i] === 2 ? text + ' ?' : text;
  }
  if (argument !== '') text += ' ' + argument;
  const previous = (WRITES.includes(f) || f === 'delete') && (/^\{"(previous|found)": (.*)\}$/.exec(result) || /^\[\["(previous|found)", (.*)\]\]$/.exec(result));
  if (previous) return `${text} → found ${previous[1] === 'previous' ? previous[2] : previous[2] === 'true' ? 'a value' : 'nil'}`;
  if (ops.outcome[i] === 0 && answerOf(i) !== '') return `${text} → ${result}`;
  return ops.outcome[i] === 2 ? text + ' ?' : text;
}

function short(i) {                                     // for the inside of a bar
  const f = word(ops.f[i]);
  if (isRead[ops.f[i]]) return ops.outcome[i] === 0 ? value(ops.result[i]) : f;
  const argument = argumentOf(i);
  return f === 'write' || f === 'put' ? '=' + argument : `${f} ${argument}`;
}

function firstAt(rows, column_, t) {                    // first position in rows with column >= t
  let low = 0;
  let high = rows.length;
  while (low < high) {
    const middle = (low + high) >> 1;
    if (column_[rows[middle]] < t) low = middle + 1; else high = middle;
  }
  return low;
}

function firstIn(sorted, least) {                       // first row whose number in this column is at least `least`
  let low = 0;
  let high = N;
  while (low < high) {
    const middle = (low + high) >> 1;
    if (sorted[middle] < least) low = middle + 1; else high = middle;
  }
  return low;
}

const firstCall = (t) => firstIn(ops.call_us, t);

function spanAt(node, t) {                              // a node's role at time t: [start, end, role, term]
  let found = null;
  for (const span of node.spans) if (span[0] <= t && t < span[1]) found = span;
  return found;
}

function commitAt(node, t) {                            // the last commit index that is known at time t: [time, index]
  let low = 0;
  let high = node.commits.length;
  while (low < high) {
    const middle = (low + high) >> 1;
    if (node.commits[middle][0] <= t) low = middle + 1; else high = middle;
  }
  return low ? node.commits[low - 1] : null;
}

function stateAt(node, t) {                             // a node's state in words; what is polled or assumed says so, with its age
  const [, , role, term] = spanAt(node, t) ?? [0, 0, 'unknown', -1];
  const since = node.unconfirmed.find(([from, to]) => from <= t && t < to)?.[0];
  const isDown = role.startsWith('down');
  let source = '';
  if (isDown && node.source === 'trace') source = since === undefined ? '' : `assumed: its last event was ${length(t - since)} earlier`;
  else if (role === 'down at times') source = 'a fault kills and restarts it';
  else if (!isDown && role !== 'unknown' && node.source !== 'trace') source = since === undefined ? 'polled before and after' : `polled ${length(t - since)} earlier`;
  const known = isDown ? null : commitAt(node, t);
  const commit = known ? `commit index ${known[1]}${node.has_all_commits ? '' : ` (${length(t - known[0])} earlier)`}` : '';
  return { role, text: `${role}${term >= 0 && !isDown ? `, term ${term}` : ''}${source && ` (${source})`}`, commit };
}

const faultsAt = (from, to) => raw.bands.filter((band) => band.landed && band.start <= to && band.end >= from);
