// A button with data-copy copies the text of the element that it names; without a name, that of the element before it.
document.addEventListener('click', async (event) => {
  const node = event.target.closest('[data-copy]');
  if (!node) return;
  const source = document.getElementById(node.dataset.copy) ?? node.previousElementSibling;
  try { await navigator.clipboard.writeText(source.textContent); node.textContent = 'copied'; } catch {     // no clipboard: select the text
    source.closest('details')?.setAttribute('open', '');
    source.scrollIntoView({ block: 'nearest' });
    getSelection().selectAllChildren(source);
  }
});
