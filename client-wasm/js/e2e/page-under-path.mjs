// The demo page behind a proxy that serves one node under /storage/, with the nodes' own addresses out of reach.

import { once } from "node:events";
import { createServer, request as forward } from "node:http";

const PATH = "/storage/";
const PICTURE = Buffer.from('<svg xmlns="http://www.w3.org/2000/svg" width="1" height="1"/>');

/** Throws unless a picture can be stored and shown. `pageUrl`: where a node serves the page. */
export async function checkPageUnderPath(browser, pageUrl) {
  const proxy = createServer((request, response) => {
    if (!request.url.startsWith(PATH)) {
      response.writeHead(404).end();
      return;
    }
    const { method, headers } = request;
    const upstream = forward(pageUrl, { path: request.url.replace(PATH, "/"), method, headers }, (answer) =>
      answer.pipe(response.writeHead(answer.statusCode, answer.headers)));
    request.pipe(upstream.on("error", () => response.destroy()));
  });
  await once(proxy.listen(0, "127.0.0.1"), "listening");
  const origin = `http://127.0.0.1:${proxy.address().port}`;
  const page = await browser.newPage();
  try {
    await page.route((url) => url.origin !== origin, (route) => route.abort());
    await page.goto(origin + PATH);
    await page.locator("#nodes li.up").first().waitFor();
    const name = `under-path-${Date.now()}.svg`;
    await page.setInputFiles("#pick", [{ name, mimeType: "image/svg+xml", buffer: PICTURE }]);
    const isShown = (start) => [...document.images].some((image) => image.src.startsWith(start) && image.naturalWidth > 0);
    await page.waitForFunction(isShown, `${origin}${PATH}o/demo/${name}?version=`);
    // When the plain address fails, the picture is loaded through the package.
    await page.route("**/o/demo/**", (route) => route.abort());
    await page.reload();
    await page.waitForFunction(isShown, "blob:");
  } finally {
    await page.close();
    proxy.closeAllConnections();
    proxy.close();
  }
}
