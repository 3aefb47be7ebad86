// Light, dark, or as the system has it. The choice holds for all pages: files share the local storage, and served pages a cookie.
const root = document.documentElement;
try { root.dataset.theme = /capsize-theme=(\w+)/.exec(document.cookie)?.[1] ?? localStorage.getItem('capsize-theme') ?? ''; } catch { /* a served report is sandboxed, so the server sets its theme */ }
if (!root.dataset.theme) delete root.dataset.theme;

function toggleTheme() {
  const dark = root.dataset.theme ? root.dataset.theme === 'dark' : matchMedia('(prefers-color-scheme: dark)').matches;
  root.dataset.theme = dark ? 'light' : 'dark';
  try {
    localStorage.setItem('capsize-theme', root.dataset.theme);
    document.cookie = `capsize-theme=${root.dataset.theme}; Path=/; Max-Age=31536000; SameSite=Lax`;
  } catch {                                             // the answer sets the cookie, and has no content: the page stays
    if (root.dataset.themeUrl) location.assign(root.dataset.themeUrl + root.dataset.theme);
  }
  document.dispatchEvent(new Event('themed'));
}
document.addEventListener('click', (event) => { if (event.target.closest('#theme')) toggleTheme(); });
