// Times as text: the seconds of a run, or the times and line numbers of an imported file.
const file = raw.file;
const MEASURED = raw.timed && !(file && !file.unit && !file.date);     // durations mean something

function fileTime(ns, decimals = file.decimals) {       // as `FileTimes.text`, without the unit; ns is a BigInt
  const unit = BigInt(file.unit_ns);
  const scale = 10n ** BigInt(decimals);
  const at = BigInt(file.zero_ns) + ns;
  const steps = (2n * (at < 0n ? -at : at) * scale + unit) / (2n * unit);
  const whole = file.date ? new Date(Number(steps / scale % 86400n) * 1000).toISOString().slice(11, 19) : steps / scale;
  return `${at < 0n ? '-' : ''}${whole}${decimals ? `.${String(steps % scale).padStart(decimals, '0')}` : ''}`;
}

const withUnit = (text) => `${text} ${file.unit}`.trim();
const inNs = (us) => BigInt(Math.floor(us)) * 1000n + BigInt(Math.round((us - Math.floor(us)) * 1000));

function placeInFile(us) {                              // without times: the line of the nearest call or answer
  const next = Math.min(firstCall(us), N - 1);
  let best = ['', Infinity];
  for (let i = next; i >= 0 && i > next - 200; i--) {
    const events = [[ops.call_us[i], ops.line[i] ? `line ${ops.line[i]}` : `#${ops.index[i]}`]];
    if (ops.line[i] && ops.took_us[i] >= 0) events.push([ops.call_us[i] + ops.took_us[i], `line ${ops.line[i] + ops.more_lines[i]}`]);
    for (const [at, text] of events) if (Math.abs(at - us) < best[1]) best = [text, Math.abs(at - us)];
  }
  return best[0];
}

function time(us, digits) {                             // digits: after the point of the seconds
  if (!raw.timed) return placeInFile(us);
  if (!file?.own) return `${(us / 1e6).toFixed(digits ?? 3)} s`;
  return withUnit(fileTime(inNs(us), digits === undefined ? undefined : Math.max(0, digits - 9 + Math.round(Math.log10(file.unit_ns)))));
}

function exactTime(row, ended) {                        // of a call or its end, with all the digits of the file
  const us = wholeCalls[row] + (ended ? raw.columns.took_us[row] : 0);
  if (!file) return time(us, 6);
  const ns = BigInt(us) * 1000n + BigInt((ended ? ops.end_rest_ns : ops.call_rest_ns)[row]);
  const own = withUnit(fileTime(ns));
  if (file.from_ns) return `${own} (${ns} ns)`;
  return file.own || file.unit === 's' ? own : `${time(us)} (${own})`;
}

function length(us) {
  if (us < 0) return 'never answered';
  if (!MEASURED) return raw.timed ? String(Number((us * 1000 / file.unit_ns).toFixed(file.decimals))) : '';
  if (us < 1) return us && file ? `${Math.round(us * 1000)} ns` : '0 µs';
  if (us < 1000) return `${Number(us.toFixed(1))} µs`;
  if (us < 1e6) return `${(us / 1000).toFixed(us < 1e4 ? 2 : 1)} ms`;
  return `${(us / 1e6).toFixed(2)} s`;
}

function linesOf(row) {
  const [line, more] = [ops.line[row], ops.more_lines[row]];
  return !line ? '' : more ? `lines ${line} and ${line + more}` : `line ${line}`;
}

function placeOf(row) {                                 // with the name of the file, which may be one of several
  const [lines, name] = [linesOf(row), word(ops.file[row])];
  return lines ? `${lines} of ${name || file.name}` : name;
}

function ticks(from, to, most) {                        // [time, text] at round times between two moments
  const rough = Math.max((to - from) / Math.max(most, 1), raw.timed ? (file?.own ? file.unit_ns / 10 ** file.decimals : 1) / 1000 : Math.min(1000, LENGTH / (2 * N || 1)));
  const power = 10 ** Math.floor(Math.log10(rough) + 1e-9);
  const step = [1, 2, 5, 10].map((n) => n * power).find((n) => n >= rough * 0.999);
  const digits = Math.max(0, 6 - Math.floor(Math.log10(step) + 1e-9));
  const shift = file?.own ? Number(BigInt(file.zero_ns) % BigInt(Math.round(step * 1000))) / 1000 : 0;
  const list = [];
  for (let k = Math.ceil((from + shift) / step), t; (t = k * step - shift) <= to && list.length < 99; k++) {
    const text = time(t, digits);
    if (t >= Math.min(BEGIN, 0) && text !== list.at(-1)?.[1]) list.push([t, text]);
  }
  return list;
}
