// The repository's URL, which only GitHub knows: the manifests name none, so that a fork's packages point at the fork.

import { setting } from "./release.mjs";

/** The URL in the form of npm's `repository` field, or undefined outside GitHub Actions. */
export function repositoryUrl() {
  const server = setting("GITHUB_SERVER_URL");
  const repository = setting("GITHUB_REPOSITORY");
  return server && repository ? `git+${server}/${repository}.git` : undefined;
}
