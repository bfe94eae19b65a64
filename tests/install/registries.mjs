// An npm registry and an OCI registry on loopback. Both demand a login, and neither has an upstream.

import assert from "node:assert/strict";

import { freeUrl } from "./project.mjs";

/** @import { Project } from "./project.mjs" */

export const PASSWORD = "right-password";
/** bcrypt of PASSWORD, the only scheme that docker-registry reads. */
const PASSWORD_HASH = "$2a$04$I0M7X6AnNbEQLQLLt.DyZu1lfaDtE9EHzmGkfX6B5YOEwJsKForle";

/**
 * Returns the URL, and the tokens of `maintainer` and of `limited`, who may publish everything except the launcher.
 * @param {Project} project A project with verdaccio installed.
 * @param {{ hasStaging?: boolean }} options With staging, as at npm's own registry, a version can wait for approval.
 */
export async function startNpmRegistry(project, { hasStaging = false } = {}) {
  const url = await freeUrl();
  const config = {
    storage: `npm-${url.port}`,
    auth: { htpasswd: { file: `npm-${url.port}.htpasswd` } },
    web: { enable: false },
    flags: { stage: hasStaging },
    max_body_size: "100mb",
    packages: { "holdfast-server": { access: "$all", publish: "maintainer" }, "**": { access: "$all", publish: "$authenticated" } },
  };
  const file = `npm-${url.port}.yaml`;
  project.write(file, JSON.stringify(config));
  const server = project.start("node_modules/.bin/verdaccio", ["--config", project.path(file), "--listen", url.host]);
  await server.waitForUrl(`${url}-/ping`);

  /** @param {string} name @returns {Promise<string>} */
  async function addUser(name) {
    const request = { method: "PUT", headers: { "content-type": "application/json" }, body: JSON.stringify({ name, password: PASSWORD }) };
    const response = await fetch(`${url}-/user/org.couchdb.user:${name}`, request);
    assert.equal(response.status, 201);
    return (await response.json()).token;
  }
  return { url: url.href, maintainer: await addUser("maintainer"), limited: await addUser("limited") };
}

/** Returns the host and port. The user is `maintainer`. @param {Project} project */
export async function startOciRegistry(project) {
  const url = await freeUrl();
  project.write("oci.htpasswd", `maintainer:${PASSWORD_HASH}\n`);
  const config = {
    version: "0.1",
    storage: { filesystem: { rootdirectory: project.path(`oci-${url.port}`) } },
    auth: { htpasswd: { realm: "test", path: project.path("oci.htpasswd") } },
    http: { addr: url.host },
  };
  project.write(`oci-${url.port}.yaml`, JSON.stringify(config));
  await project.start("docker-registry", ["serve", `oci-${url.port}.yaml`]).waitForUrl(url.href);
  return url.host;
}
