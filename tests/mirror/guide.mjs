// The commands of docs/disaster-recovery.md, with a test's addresses in place of the examples.

import { snippets } from "../docs/markdown.mjs";

/** `urls` has the sites `a` and `b`. Returns a function that gives the code blocks of one section. */
export function guideFor(urls, metricsAddress) {
  const localize = (block) =>
    block
      .replace(/^ +/gm, "")
      .replace(/https:\/\/(\w+)\.example:7070/g, (_, name) => urls[name])
      .replace("127.0.0.1:7072", metricsAddress);
  return (heading, ...languages) => snippets("docs/disaster-recovery.md", heading, languages).map(localize);
}
