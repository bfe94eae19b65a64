// Tiny files with the names and shapes of a release's npm tarballs and image archives, for all platforms.

import { execFileSync } from "node:child_process";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { gzipSync } from "node:zlib";

import { PLATFORM_PACKAGES } from "../../client-wasm/server/src/binary.mjs";
import { digestOf } from "../../xtask/publish/oci-repository.mjs";

export const GITHUB = { GITHUB_SERVER_URL: "https://github.example", GITHUB_REPOSITORY: "owner/holdfast" };
export const TARGETS = { amd64: "x86_64-unknown-linux-gnu", arm64: "aarch64-unknown-linux-gnu" };

const OCI = "application/vnd.oci.image";

export class StandInRelease {
  /** @param {string} parent @param {string} version */
  constructor(parent, version) {
    this.version = version;
    this.folder = mkdtempSync(join(parent, "packages-"));
    for (const name of ["holdfast", ...PLATFORM_PACKAGES]) this.writeTarball(name);
    this.writeTarball("holdfast-server", { optionalDependencies: Object.fromEntries(PLATFORM_PACKAGES.map((name) => [name, version])) });
    for (const [architecture, target] of Object.entries(TARGETS)) this.writeImage(target, { architecture });
  }

  /** @param {string} name @param {object} fields Added to the manifest. */
  writeTarball(name, fields = {}) {
    const repository = { type: "git", url: "git+https://github.example/owner/holdfast.git" };
    const manifest = JSON.stringify({ name, version: this.version, repository, ...fields });
    const files = { "package/package.json": manifest, "package/LICENSE": "", "package/bin/holdfast": "" };
    writeFileSync(join(this.folder, `${name}-${this.version}.tgz`), gzipSync(this.#tar(files)));
  }

  /** Holds both variants, as the archive of `xtask/image` does. @param {string} target @param {object} fields Added to the configuration. */
  writeImage(target, fields) {
    /** @type {Record<string, string | Uint8Array>} */
    const files = { "oci-layout": '{"imageLayoutVersion":"1.0.0"}' };
    /** @param {string} type @param {string | Uint8Array} bytes */
    const blob = (type, bytes) => {
      files[`blobs/${digestOf(bytes).replace(":", "/")}`] = bytes;
      return { mediaType: `${OCI}.${type}`, digest: digestOf(bytes), size: Buffer.byteLength(bytes) };
    };
    const layer = this.#tar({ target });
    const manifests = Object.entries({ minio: "0", [this.version]: "7070" }).map(([tag, User]) => {
      const rootfs = { type: "layers", diff_ids: [digestOf(layer)] };
      const config = blob("config.v1+json", JSON.stringify({ os: "linux", config: { User }, rootfs, ...fields }));
      const manifest = { schemaVersion: 2, mediaType: `${OCI}.manifest.v1+json`, config, layers: [blob("layer.v1.tar+gzip", gzipSync(layer))] };
      const annotations = { "org.opencontainers.image.ref.name": `localhost/holdfast:${tag}` };
      return { ...blob("manifest.v1+json", JSON.stringify(manifest)), annotations };
    });
    files["index.json"] = JSON.stringify({ schemaVersion: 2, manifests });
    writeFileSync(join(this.folder, `holdfast-${this.version}-${target}.oci.tar`), this.#tar(files));
  }

  /** The same files give the same bytes. @param {Record<string, string | Uint8Array>} files */
  #tar(files) {
    const staging = join(this.folder, "staging");
    for (const [path, content] of Object.entries(files)) {
      mkdirSync(dirname(join(staging, path)), { recursive: true });
      writeFileSync(join(staging, path), content);
    }
    const archive = execFileSync("tar", ["-cf", "-", "--mtime=@0", ...Object.keys(files)], { cwd: staging });
    rmSync(staging, { recursive: true });
    return archive;
  }
}
