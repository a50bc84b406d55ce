// Loads the console. Its files have the name of their release in their path; while routers of two releases answer side by side, one of
// them may not have what the other one's page names.

const ATTEMPTS = 20;
const PAUSE_MS = 1000;

const notice = document.querySelector('#starting');
const folder = document.body.dataset.folder;

/** @returns {Promise<unknown>} */
const style = () =>
  new Promise((done, fail) => {
    const link = document.createElement('link');
    link.rel = 'stylesheet';
    link.href = `${folder}/console.css`;
    link.addEventListener('load', done);
    link.addEventListener('error', () => {
      link.remove();
      fail(new Error('no style'));
    });
    document.head.append(link);
  });

for (let attempt = 1; attempt <= ATTEMPTS; attempt += 1) {
  try {
    if (!document.querySelector('link[rel=stylesheet]')) await style();
    const { start } = await import(new URL(`${folder}/console.js?${attempt}`, document.baseURI).href);
    await start();
    break;
  } catch (fault) {
    console.error(fault);
    const isLast = attempt === ATTEMPTS;
    if (notice)
      notice.textContent = isLast
        ? 'The console cannot be loaded. Reload the page.'
        : 'An upgrade is under way. Trying again …';
    await new Promise((done) => setTimeout(done, PAUSE_MS));
  }
}

export {};
