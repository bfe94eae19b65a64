// The package's types, in an application without its optional peers and in one with them.

import assert from "node:assert/strict";
import { cpSync, mkdirSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { EXAMPLES, PACKAGE } from "./bundle.mjs";

const WITHOUT_PEERS = ["holdfast", "holdfast/inline", "holdfast/admin", "holdfast/next", "holdfast/folders", "holdfast/preview"];

async function run(scope, script, ...args) {
  const program = scope.spawn(script, process.execPath, [script, ...args]);
  assert.equal(await program.exited, 0, program.stdout + program.stderr);
}

export const scenarios = {
  async "optional-peers"({ scope }) {
    const write = (name, text) => writeFileSync(join(scope.folder, name), text);
    const typeCheck = (files, skipLibCheck) => {
      const compilerOptions = { strict: true, noEmit: true, module: "nodenext", target: "es2022", jsx: "react-jsx", types: [], skipLibCheck };
      write("tsconfig.json", JSON.stringify({ compilerOptions, files }));
      return run(scope, join(PACKAGE, "node_modules/typescript/bin/tsc"));
    };
    mkdirSync(join(scope.folder, "node_modules/holdfast"), { recursive: true });
    for (const name of ["package.json", "dist"]) cpSync(join(PACKAGE, name), join(scope.folder, "node_modules/holdfast", name), { recursive: true });
    write("package.json", '{ "type": "module" }');
    for (const file of ["plain.js", "plain.ts"]) write(file, WITHOUT_PEERS.map((entry, at) => `export * as entry${at} from "${entry}";`).join("\n"));
    await run(scope, "plain.js");
    await typeCheck(["plain.ts"], false);

    for (const name of ["react", "@types", "@uppy"]) symlinkSync(join(PACKAGE, "node_modules", name), join(scope.folder, "node_modules", name));
    const typed = ["album", "download", "people", "files", "photo-uploader"];
    for (const name of typed) write(`${name}.tsx`, EXAMPLES[name]);
    write("untyped-uppy.ts", `import Uppy from "@uppy/core"; import type { Store } from "holdfast"; import Holdfast from "holdfast/uppy";
      export const create = (store: Store) => new Uppy().use(Holdfast, { store, key: (file) => file.name });`);
    await typeCheck([...typed.map((name) => `${name}.tsx`), "untyped-uppy.ts"], true);
  },
};
