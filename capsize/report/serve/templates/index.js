// Updates the list while the user types, and every 3 s while a run is going on. The form also works without this script.
const ask = document.getElementById('ask');
let waiting = 0;
let asked = 0;
const ticked = new Set();                               // also the runs that the filters hide

// A heading's link changes with the sort order, so headings are compared by their text.
const known = (node) => node.matches('a.sort') ? node.textContent.split(' ')[0] : node.getAttribute('href') || node.value;

async function renew(query, { keep = false } = {}) {
  const number = ++asked;
  let answer;
  try { answer = await fetch(`/rows${query}`); } catch { return; }
  if (!answer.ok || number !== asked) return;
  const held = keep && document.activeElement.closest('#list') ? known(document.activeElement) : null;
  const fresh = new DOMParser().parseFromString(await answer.text(), 'text/html').getElementById('list');
  if (number !== asked || !fresh) return;
  document.getElementById('list').replaceWith(document.adoptNode(fresh));
  for (const box of document.querySelectorAll('#picked [name=run]')) box.checked = ticked.has(box.value);
  if (held) [...document.querySelectorAll('#list a, #list input')].find((node) => known(node) === held)?.focus();
  pick();
}

const queryOf = () => {
  const data = new URLSearchParams([...new FormData(ask)].filter(([, value]) => value));
  return `?${data}`;
};

function changed() {
  const query = queryOf();
  history.replaceState(null, '', query === '?' ? '/' : `/${query}`);
  renew(query);
}

ask.addEventListener('submit', (event) => { event.preventDefault(); changed(); });
ask.addEventListener('input', () => { clearTimeout(waiting); waiting = setTimeout(changed, 150); });

document.addEventListener('click', (event) => {
  const link = event.target.closest('#list a.sort');
  if (!link || event.ctrlKey || event.metaKey || event.shiftKey) return;
  event.preventDefault();
  const words = new URLSearchParams(link.search);
  ask.sort.value = words.get('sort');
  history.replaceState(null, '', link.href);
  renew(link.search, { keep: true });
});

function pick() {                                       // exactly two runs can be compared
  const boxes = [...document.querySelectorAll('#picked [name=run]')];
  for (const box of boxes) ticked[box.checked ? 'add' : 'delete'](box.value);
  const button = document.getElementById('compare');
  if (!button) return;
  const hidden = ticked.size - boxes.filter((box) => box.checked).length;
  button.disabled = ticked.size !== 2;
  button.textContent = ticked.size === 2 ? 'Compare the two selected runs' : `Select two runs to compare them (${ticked.size} of 2)`;
  if (hidden) button.textContent += `; the filters hide ${hidden}`;
}
document.addEventListener('formdata', ({ target, formData }) => {
  if (target.id !== 'picked') return;
  for (const run of ticked) if (!formData.getAll('run').includes(run)) formData.append('run', run);
});
document.addEventListener('change', (event) => { if (event.target.name === 'run') pick(); });
window.addEventListener('pageshow', () => setTimeout(pick));   // after Back, the browser first restores the ticks
pick();
setInterval(() => {
  if (document.hidden || !document.getElementById('list').dataset.running) return;
  renew(location.search, { keep: true });
}, 3000);
