// A repository in an OCI registry, reached with skopeo.

import { createHash } from "node:crypto";
import { join } from "node:path";

import { isLoopback, run, setting, skipReasonOf } from "./release.mjs";

/** The host needs a dot or a port: skopeo would send `owner/name`, and the password, to Docker Hub. */
const REFERENCE = /^([a-z0-9-]+(\.[a-z0-9-]+)+(:\d+)?|[a-z0-9-]+:\d+)(\/[a-z0-9]+([._-]+[a-z0-9]+)*)+$/;
/** Stands in for an unset variable, so that a dry run can still build everything. It is never contacted. */
const UNSET = "registry.invalid";

/** @param {string | Uint8Array} bytes */
export function digestOf(bytes) {
  return `sha256:${createHash("sha256").update(bytes).digest("hex")}`;
}

export class OciRepository {
  #authFile;

  /**
   * Reads KIND_REPOSITORY, KIND_USERNAME and KIND_PASSWORD.
   * @param {"IMAGE" | "CHART"} kind @param {string} work
   */
  constructor(kind, work) {
    this.skipReason = skipReasonOf(`${kind}_PASSWORD`, [`${kind}_REPOSITORY`, `${kind}_USERNAME`]);
    this.name = setting(`${kind}_REPOSITORY`) ?? `${UNSET}/${kind.toLowerCase()}/holdfast`;
    if (!REFERENCE.test(this.name)) throw new Error(`${kind}_REPOSITORY must be HOST/PATH in lower case, without a scheme or tag`);
    this.host = this.name.slice(0, this.name.indexOf("/"));
    this.username = setting(`${kind}_USERNAME`) ?? "";
    this.password = setting(`${kind}_PASSWORD`);
    this.#authFile = join(work, `${kind}-auth.json`);
  }

  logIn() {
    const args = ["login", ...this.#options(), `--username=${this.username}`, "--password-stdin", this.host];
    run("skopeo", args, { input: this.password });
  }

  /**
   * The digest under a tag, or undefined if the registry says that there is none. Any other failure throws: taking it
   * for absence would overwrite the tag.
   * @param {string} tag
   */
  digest(tag) {
    try {
      return digestOf(run("skopeo", ["inspect", "--raw", ...this.#options(), `docker://${this.name}:${tag}`]));
    } catch (error) {
      if (/\b(manifest|name) unknown\b/.test(String(error))) return undefined;
      throw error;
    }
  }

  /** Copies the only entry of an OCI layout, with all that it refers to. The tag is written last. @param {string} layout @param {string} tag */
  push(layout, tag) {
    const options = ["--all", "--preserve-digests", "--quiet", "--retry-times=3", ...this.#options("dest-")];
    run("skopeo", ["copy", ...options, `oci:${layout}`, `docker://${this.name}:${tag}`]);
  }

  #options(side = "") {
    return [`--${side}authfile=${this.#authFile}`, `--${side}tls-verify=${!isLoopback(this.host)}`];
  }
}
