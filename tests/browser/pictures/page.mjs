// Functions that run in the page. They cannot use anything else in this file.

/** Signs all keys at once with the npm package, as their owner. */
export async function signUrls({ options, keys }) {
  const { Store } = await import(`${location.origin}/dist/index.js`);
  const store = new Store(options);
  return Promise.all(keys.map((key) => store.signedUrl(key)));
}

/** Shows all `urls` at once. Resolves to the time until the last had loaded or failed, and to what became of each. */
export async function showPictures(urls) {
  performance.setResourceTimingBufferSize(10 * urls.length + 100);
  const columns = Math.ceil(Math.sqrt(urls.length * 1.33));
  document.body.style = `display: grid; grid-template-columns: repeat(${columns}, 1fr); gap: 4px`;
  const started = performance.now();
  const images = urls.map((src) => Object.assign(new Image(), { src, style: "width: 100%; aspect-ratio: 1" }));
  document.body.replaceChildren(...images);
  const events = await Promise.all(
    images.map((image) => new Promise((resolve) => Object.assign(image, { onload: resolve, onerror: resolve }))),
  );
  const seconds = (performance.now() - started) / 1000;
  const pictures = images.map((image, index) => {
    const timing = performance.getEntriesByName(image.src).at(-1);
    return { event: events[index].type, side: image.naturalWidth, bytes: timing?.encodedBodySize, protocol: timing?.nextHopProtocol };
  });
  return { seconds, pictures };
}
