// holdfast/folders against a secured node. The console's tests run it in Chromium.

import { Store } from "../../../client-wasm/js/dist/inline.js";
import { describeScenarios } from "../../harness/scenarios.mjs";
import { SecuredNode } from "../../harness/secured-node.mjs";
import { binary } from "../../harness/settings.mjs";
import * as deletes from "./delete.mjs";
import * as rename from "./rename.mjs";
import * as rights from "./rename-rights.mjs";
import * as zip from "./zip.mjs";

const RED_TEAM = ["ann", "cat"];
const RULE = { prefix: "", verbs: ["read", "list", "create", "replace", "delete", "share", "grant", "history"] };

describeScenarios("folders", async (shared) => {
  const node = await SecuredNode.start(shared, binary, { more: ["--no-fsync"] });
  return async ({ name }) => {
    const admin = new Store({ bucket: name, endpoints: node.url, token: node.adminKey });
    const configure = (settings, ...rules) => admin.buckets.configure(name, { ...settings, allow: rules.map((rule) => ({ ...RULE, ...rule })) });
    await configure({}, {});
    const userOf = (user, options) => {
      const token = node.issuer.token(user, { team: RED_TEAM.includes(user) ? "red" : "blue" });
      return options ? new Store({ bucket: name, endpoints: node.url, token, ...options }) : admin.withToken(token);
    };
    return { node, admin, configure, userOf, ann: userOf("ann") };
  };
}, { ...zip.scenarios, ...rename.scenarios, ...rights.scenarios, ...deletes.scenarios });
