// Checks of conditions, HTTP conventions and the values that applications pass. They run like those of checks.mjs.

export const conventions = {
  "the readers of a large body reject with the reason of an abort or close": async ({ endpoints, run }) => {
    const store = new holdfast.Store({ bucket: "e2e", endpoints });
    const { key } = await store.put(`${run}/large`, new Uint8Array((1 << 20) + 1), { contentType: "application/x-www-form-urlencoded" });
    for (const reader of ["arrayBuffer", "blob", "bytes", "formData", "json", "text"]) {
      const stop = new AbortController();
      const aborted = await store.get(key, { signal: stop.signal, onProgress: ({ loaded }) => loaded > 0 && stop.abort("stopped") });
      same(await Promise.all([aborted.clone(), aborted].map((each) => each[reader]().catch(String))), ["stopped", "stopped"], `${reader} and abort`);
      const view = store.withToken(null);
      const closed = await view.get(key, { onProgress: ({ loaded }) => loaded > 0 && view.close() });
      same(await closed[reader]().catch(({ code }) => code), "closed", `${reader} and close`);
    }
    same(await (await store.get(key)).json().catch(({ name }) => name), "SyntaxError", "a reader's own error");
  },

  "ifMatch takes null and ETags in every verb": async ({ endpoints, run }) => {
    const store = new holdfast.Store({ bucket: "e2e", endpoints });
    const source = async () => (await store.put(`${run}/source`, "new")).key;
    const verbs = {
      put: (key, ifMatch) => store.put(key, "new", { ifMatch }),
      large: (key, ifMatch) => store.put(key, new Uint8Array((1 << 20) + 1), { ifMatch }),
      putMany: async (key, ifMatch) => {
        const [result] = await store.putMany([{ key, body: "new", ifMatch }, { key, body: "never", ifMatch: "1-1-ffffff-a" }]);
        if (!result.ok) throw result.error;
      },
      copy: async (key, ifMatch) => store.copy(await source(), key, { ifMatch }),
      rename: async (key, ifMatch) => store.rename(await source(), key, { ifMatch }),
      delete: (key, ifMatch) => store.delete(key, { ifMatch }),
      "read by get": (key, ifMatch) => store.get(key, { ifMatch }),
      "read by copy": (key, fromVersion) => store.copy(key, `${key}-to`, { fromVersion }),
      "read by rename": (key, fromVersion) => store.rename(key, `${key}-to`, { fromVersion }),
    };
    for (const [verb, call] of Object.entries(verbs)) {
      const key = `${run}/if-match/${verb}`;
      const outcome = (ifMatch) => call(key, ifMatch).then(() => "ok", (error) => error.currentVersion ?? error.code);
      same(await outcome(null), verb.startsWith("read") ? "not-found" : "ok", `${verb} of an absent key with null`);
      for (const weak of ["", "W/"]) {
        const { version } = await store.put(key, "old");
        same(await outcome(null), version, `${verb} with null`);
        const etag = weak + (await store.get(key)).headers.get("etag");
        same((await store.get(key, { ifNoneMatch: etag })).status, 304, `ifNoneMatch ${etag}`);
        same(await outcome(etag), "ok", `${verb} with ${etag}`);
      }
    }
  },

  "stored headers survive every verb": async ({ endpoints, run }) => {
    const store = new holdfast.Store({ bucket: "e2e", endpoints });
    const fields = {
      cacheControl: "max-age=60", contentDisposition: 'attachment; filename="a.json"', contentEncoding: "gzip", contentLanguage: "de",
      expires: "Thu, 01 Jan 2037 00:00:00 GMT",
    };
    const options = { ...fields, expires: new Date(fields.expires) };
    const body = await new Response(new Blob(["{}"]).stream().pipeThrough(new CompressionStream("gzip"))).blob();
    const key = (name) => `${run}/headers/${name}`;
    await store.put(key("small"), body, options);
    await store.put(key("large"), new Uint8Array(2 << 20), options);
    await store.putMany([0, 1, 2, 3].map((at) => ({ key: key(at), body, ...options })));
    await store.copy(key("large"), key("copy"));
    await store.rename(key(0), key("renamed"));
    for (const name of ["small", "large", 1, 2, 3, "copy", "renamed"]) {
      const [head, got] = [await store.head(key(name)), await store.get(key(name))];
      for (const [field, value] of Object.entries(fields)) {
        same([head[field], got.info[field], got.headers.get(field.replace(/[A-Z]/, "-$&"))], [value, value, value], `${field} of ${name}`);
      }
    }
    same(await (await fetch(await store.url(key("small")))).text(), "{}", "decoded over plain HTTP");
    same(await store.put(key("bad"), "", { cacheControl: "a\nb" }).catch(({ code }) => code), "invalid", "a line break");
  },

  "stored headers take a UTF-8 file name, and 3,072 bytes": async ({ endpoints, run }) => {
    const store = new holdfast.Store({ bucket: "e2e", endpoints });
    const [key, named] = [`${run}/long-name`, (length) => `attachment; filename="${"报".repeat(length)}"`];
    await store.put(key, "x", { contentDisposition: named(1_010) });
    same((await store.get(key)).info.contentDisposition, named(1_010), "at the limit");
    same(await store.put(key, "x", { contentDisposition: named(1_011) }).catch(({ code }) => code), "invalid", "over the limit");
  },

  "guessed content types": async ({ endpoints, run }) => {
    const store = new holdfast.Store({ bucket: "e2e", endpoints });
    const large = "x".repeat((1 << 20) + 1);
    for (const [name, body, expected, contentType] of [
      ["l.svg", "<svg/>", "image/svg+xml"],
      ["a.txt", "grün", "text/plain; charset=utf-8"],
      ["large.txt", large, "text/plain; charset=utf-8"],
      ["file", new File(["grün"], "a.csv", { type: "text/csv" }), "text/csv; charset=utf-8"],
      ["large-file", new File([large], "a.csv", { type: "text/csv" }), "text/csv; charset=utf-8"],
      ["given.svg", "x", "text/plain", "text/plain"],
      ["unknown", "x", "application/octet-stream"],
    ]) {
      same((await store.put(`${run}/types/${name}`, body, { contentType })).contentType, expected, name);
    }
  },

  "the URL of a version is immutable": async ({ endpoints, run }) => {
    const store = new holdfast.Store({ bucket: "e2e", endpoints: endpoints.map((endpoint) => new URL(endpoint)) });
    const key = `${run}/versioned`;
    const old = await store.url(key, { version: (await store.put(key, "old")).version });
    const response = await fetch(await store.url(key, { version: `W/"${(await store.put(key, "new")).version}"` }));
    same([await response.text(), response.headers.get("cache-control").includes("immutable")], ["new", true], "the current version");
    same((await fetch(old)).status, 404, "a replaced version");
  },

  "minified errors have their class names, the key and the request id": async ({ endpoints }) => {
    const error = await new holdfast.Store({ bucket: "e2e", endpoints }).get("no/such").catch((caught) => caught);
    // The page is on another origin, so this needs CORS to expose the header.
    same(/^[0-9a-f]{16}$/.test(error.requestId), true, "it has a request id");
    same(String(error), `NotFoundError: there is no such object (key "no/such") (request id ${error.requestId})`, "the error");
    for (const name of Object.keys(holdfast).filter((each) => each.endsWith("Error"))) {
      same([holdfast[name].name, new holdfast[name]({ code: "internal", message: "" }).name], [name, name], "a class");
    }
  },

  "bodies from an iframe": async ({ endpoints, run }) => {
    const store = new holdfast.Store({ bucket: "e2e", endpoints });
    const frame = document.body.appendChild(document.createElement("iframe"));
    const other = frame.contentWindow;
    for (const size of [3, (2 << 20) + 3]) {
      const bytes = new other.Uint8Array(size).fill(5);
      const file = new other.File([bytes], "a.png", { type: "image/png" });
      const { hash } = await store.put(`${run}/iframe`, new Uint8Array(size).fill(5));
      for (const body of [file, new other.Blob([bytes]), bytes, bytes.buffer, file.stream()]) {
        const info = await store.put(`${run}/iframe`, body);
        same([info.hash, info.contentType === "image/png"], [hash, body === file], `${body.constructor.name} of ${size} bytes`);
      }
    }
    frame.remove();
  },
};
