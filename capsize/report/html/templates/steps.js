// Steps through a diagram of messages: its sentence, what each node knew then, and the cursor of the timeline.
const steppers = [...document.querySelectorAll('.talk [data-steps]')].map((figure) => {
  const { nodes, focus, indices, parts, steps } = JSON.parse(figure.dataset.steps);
  const find = (selector) => figure.querySelector(selector);
  const make = (tag, className, ...children) => {
    const made = document.createElement(tag);
    if (className) made.className = className;
    made.append(...children);
    return made;
  };
  const link = (hash, text) => Object.assign(make('a', 'jump', text), { href: hash });
  const stateOf = (step, node) => {
    const [outage, role, term, vote, commit, applied, last, durable, cells] = parts[step[4 + node]];
    return { outage, role, term, vote, commit, applied, last, durable, cells: cells.split(',') };
  };
  let here = focus;

  function facts(now, before) {                         // what this step changed is marked
    const fact = (name, text, style = '') => (now[name] === null || now[name] === '' ? [] : [make('span', `${style} ${now[name] === before[name] ? '' : 'changed'}`, text), ' ']);
    const lives = now.outage !== 'down';
    const all = [...fact('outage', now.outage, `standing ${now.outage}`), ...(lives ? fact('role', now.role, `standing ${now.role}`) : [])];
    if (now.role || now.term) all.push(...fact('term', `term ${now.term}`));
    if (lives) all.push(...fact('vote', `voted ${now.vote}`), ...fact('commit', `commit ${now.commit}`), ...(now.applied === now.commit ? [] : fact('applied', `applied ${now.applied}`)));
    return all.length ? all : [make('span', 'quiet', 'no state recorded')];
  }

  function cell(state, index, text) {
    if (!text) return make('td', '');
    if (text[0] === 'S') return Object.assign(make('td', 'entry snapshot', text.slice(1)), { title: `${index} is in the snapshot` });
    const committed = state.last === null || index <= state.commit;
    const unsynced = state.durable !== null && index > state.durable;
    const made = make('td', `entry ${text === '?' ? 'unseen' : `t${parseInt(text, 10) % 6}`}${committed ? ' committed' : ''}${unsynced ? ' unsynced' : ''}`, text);
    made.title = `entry ${index}${text === '?' ? ': the trace does not show its term' : ` of term ${parseInt(text, 10)}`}`;
    return made;
  }

  function table(step, previous) {
    const columns = parts[step[3]];
    const gap = (made, k) => (k && columns[k] > columns[k - 1] + 1 ? [make('td', 'gap', made.textContent && '⋯'), made] : [made]);
    const head = columns.flatMap((index, k) => gap(make('th', indices.includes(index) ? 'about' : '', index), k));
    const bodies = nodes.map((name, node) => {
      const state = stateOf(step, node);
      const known = Object.assign(make('td', 'known', ...facts(state, stateOf(previous, node))), { colSpan: head.length + 1 });
      const cells = columns.flatMap((index, k) => gap(cell(state, index, state.cells[k]), k));
      const who = Object.assign(make('th', 'node', name), { rowSpan: 2, scope: 'rowgroup' });
      return make('tbody', state.outage === 'down' ? 'lost' : '', make('tr', '', who, known), make('tr', 'log', ...cells, make('td', 'rest')));
    });
    return [...(columns.length ? [make('thead', '', make('tr', '', make('th', 'node', 'index'), ...head, make('td', 'rest')))] : []), ...bodies];
  }

  function go(number, moves = true) {
    here = Math.max(0, Math.min(steps.length - 1, number));
    const step = steps[here];
    for (const drawn of figure.querySelectorAll('[data-step], [data-from]')) drawn.classList.toggle('here', Number(drawn.dataset.step ?? drawn.dataset.from) === here + 1);
    const at = (step[0] / 1e6).toFixed(3);
    find('.place').replaceChildren(`Step ${here + 1} of ${steps.length}, at `, step[0] < 0 ? `${at} s` : link(`#at-${at}`, `${at} s`));
    find('.step-text').replaceChildren(...step[1].split(/((?:^| )#\d+)/).flatMap((part, k) => (k % 2 ? [part.split('#')[0], link(`#op-${part.split('#')[1]}`, part.trim())] : part)));
    find('.step-text').classList.toggle('wrong', find('.row.here').classList.contains('wrong'));
    find('.cut').textContent = parts[step[2]];
    find('.logs').replaceChildren(...table(step, steps[Math.max(0, here - 1)]));
    for (const button of figure.querySelectorAll('[data-by]')) button.setAttribute('aria-disabled', !steps[here + Number(button.dataset.by)]);
    if (moves) showMoment(step[0]);
  }

  figure.addEventListener('click', (event) => {
    const { by, step } = event.target.closest('[data-by], [data-step]')?.dataset ?? {};
    if (by || step) go(by ? here + Number(by) : step - 1);
  });
  figure.addEventListener('keydown', (event) => {
    const to = { ArrowDown: here + 1, ArrowRight: here + 1, ArrowUp: here - 1, ArrowLeft: here - 1, Home: 0, End: steps.length }[event.key];
    if (to === undefined || event.ctrlKey || event.metaKey || event.altKey) return;
    event.preventDefault();
    go(to);
  });
  go(focus, false);
  return { figure, by: (count) => go(here + count) };
});

function stepDiagram(count) {                           // the diagram with the focus, else the nearest open one, else the first
  const open = steppers.filter(({ figure }) => !figure.closest('details:not([open])'));
  const away = ({ figure }) => { const box = figure.getBoundingClientRect(); return Math.abs(box.top + box.bottom - window.innerHeight); };
  const stepper = open.find(({ figure }) => figure.contains(document.activeElement)) ?? open.sort((a, b) => away(a) - away(b))[0] ?? steppers[0];
  if (!stepper) return;
  for (let fold = stepper.figure.closest('details'); fold; fold = fold.parentElement.closest('details')) fold.open = true;
  const inSight = (node) => { const box = node.getBoundingClientRect(); return box.bottom > 80 && box.top < window.innerHeight - 80; };
  if (!inSight(stepper.figure) && !inSight(board)) stepper.figure.scrollIntoView({ block: 'center' });
  stepper.by(count);
}
