// A small client of the W3C WebDriver protocol, whose pages have the methods of Playwright's that the package's checks use.

import { until, within } from "./wait.mjs";

/** The property that holds an element's id, from the specification. */
const ELEMENT_ID = "element-6066-11e4-a52e-4f735466cecf";
/** Only ends a command that hangs. The default for scripts, 30 s, is too short for a busy machine. */
const COMMAND_MS = 240_000;

/** A browser session. WebDriver addresses one window at a time, so await each call before the next. */
export class WebDriverSession {
  #url;
  #firstWindow;
  #currentWindow;

  static async start(driverUrl) {
    const alwaysMatch = { timeouts: { script: COMMAND_MS } };
    const { sessionId } = await send("POST", `${driverUrl}/session`, { capabilities: { alwaysMatch } });
    const session = new WebDriverSession();
    session.#url = `${driverUrl}/session/${sessionId}`;
    session.#firstWindow = await send("GET", `${session.#url}/window`);
    return session;
  }

  /**
   * Opens a window: a new tab would stay hidden, and never be drawn. The session's first window stays blank, because closing
   * the last one would end the session.
   */
  async newPage() {
    const { handle } = await this.command(this.#firstWindow, "POST", "/window/new", { type: "window" });
    return new Page(this, handle);
  }

  /** Sends a command to the window with this handle. */
  async command(handle, method, path, parameters) {
    if (handle !== this.#currentWindow) await send("POST", `${this.#url}/window`, { handle });
    this.#currentWindow = handle;
    return send(method, this.#url + path, parameters);
  }

  close() {
    return send("DELETE", this.#url);
  }
}

class Page {
  #session;
  #handle;

  constructor(session, handle) {
    this.#session = session;
    this.#handle = handle;
  }

  command(method, path, parameters) {
    return this.#session.command(this.#handle, method, path, parameters);
  }

  goto(url) {
    return this.command("POST", "/url", { url });
  }

  /** Runs a function in the page, and resolves to its result. The argument and the result pass as JSON. */
  async evaluate(work, argument) {
    const script = `const [argument, done] = arguments;
      Promise.resolve(argument)
        .then(${work})
        .then((result) => done({ result }), (error) => done({ thrown: error + "\\n" + (error?.stack ?? "") }));`;
    const { result, thrown } = await this.command("POST", "/execute/async", { script, args: [argument ?? null] });
    if (thrown) throw new Error(`in the page: ${thrown}`);
    return result;
  }

  waitForFunction(condition, argument) {
    return until(`the page satisfies ${condition}`, () => this.evaluate(condition, argument));
  }

  /** The first element that matches a CSS selector. */
  async $(selector) {
    return new Element(this, await this.command("POST", "/element", { using: "css selector", value: selector }));
  }

  /** Waits for the first element that matches an XPath expression. */
  async waitForXPath(expression) {
    let found = [];
    await until(`the page has ${expression}`, async () => {
      found = await this.command("POST", "/elements", { using: "xpath", value: expression });
      return found.length > 0;
    });
    return new Element(this, found[0]);
  }

  /** Resolves to a PNG. */
  async screenshot() {
    return Buffer.from(await this.command("GET", "/screenshot"), "base64");
  }

  close() {
    return this.command("DELETE", "/window");
  }
}

class Element {
  #page;
  #path;

  constructor(page, reference) {
    this.#page = page;
    this.#path = `/element/${reference[ELEMENT_ID]}`;
  }

  click() {
    return this.#page.command("POST", `${this.#path}/click`, {});
  }

  type(text) {
    return this.#page.command("POST", `${this.#path}/value`, { text });
  }

  /** Picks the files at these paths in a file input. */
  setInputFiles(paths) {
    return this.type([paths].flat().join("\n"));
  }

  property(name) {
    return this.#page.command("GET", `${this.#path}/property/${name}`);
  }
}

async function send(method, url, parameters) {
  const response = await within(COMMAND_MS, `WebDriver ${method} ${url}`, fetch(url, { method, body: JSON.stringify(parameters) }));
  const { value } = await response.json();
  if (!response.ok) throw new Error(`WebDriver ${method} ${url}: ${value.error}: ${value.message}`);
  return value;
}
