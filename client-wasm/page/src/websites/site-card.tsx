/** One website: its settings, its releases, and the rule files of the live release. */

import { useQuery } from "@tanstack/react-query";
import type { BucketInfo } from "holdfast";
import { ExternalLink } from "lucide-react";
import { useState } from "react";
import type { Website } from "../buckets/settings.js";
import { useSession } from "../session/session.js";
import { hrefOf } from "../shell/route.js";
import { Button } from "../ui/controls.js";
import { formatBytes, formatDate, formatNumber } from "../ui/format.js";
import { Card, Facts, Table } from "../ui/layout.js";
import { Badge, Loaded, Notice } from "../ui/states.js";
import { folderOf, numberOf, type Release, readSite, type Site } from "./releases.js";
import { RollbackDialog } from "./rollback-dialog.js";
import { RuleFile } from "./rule-file.js";

export function SiteCard({ bucket, website }: { bucket: BucketInfo; website: Website }) {
  const store = useSession().store(bucket.name);
  const query = useQuery({ queryKey: ["site", bucket.name], queryFn: ({ signal }) => readSite(store, signal), gcTime: 0 });
  return (
    <Card title={bucket.name} action={<a href={hrefOf("rules", bucket.name)}>Settings</a>}>
      <ul className="row wrap domains" aria-label="Domains">
        {[...new Set(website.domains.map(normalized))].map((domain) => (
          <li key={domain}>
            <a className="row" href={urlOf(domain)} target="_blank" rel="noopener">
              {domain}
              <ExternalLink />
            </a>
          </li>
        ))}
      </ul>
      <Facts
        facts={{
          Index: website.index ?? "index.html",
          Fallback: website.fallback ?? "None",
          "Not found": website.not_found ?? website["not-found"] ?? undefined,
        }}
      />
      {bucket.standby && <Notice tone="warn">This bucket is a standby. Its site is served, and can be rolled back, once it is promoted.</Notice>}
      <Loaded query={query}>{(site) => <Releases bucket={bucket} site={site} />}</Loaded>
    </Card>
  );
}

function Releases({ bucket: { name, standby }, site }: { bucket: BucketInfo; site: Site }) {
  const store = useSession().store(name);
  // With the state that the user saw, which a refetch must not replace while the dialog is open.
  const [rollback, setRollback] = useState<{ site: Site; release: Release }>();
  const { releases, pending } = site.current;
  const [live] = releases;
  const pendingNotice = pending && <Notice tone="warn">The deploy of release {numberOf(pending)} is pending: it is still uploading, or was interrupted.</Notice>;
  if (live === undefined) {
    return (
      <>
        {pendingNotice}
        <p>
          No release yet, so the site serves the bucket's root. Publish one with <code>holdfast site deploy FOLDER {name}</code>.
        </p>
      </>
    );
  }
  return (
    <>
      {pendingNotice}
      <Table
        label={`Releases of ${name}`}
        rows={[...releases].sort((a, b) => numberOf(b.id) - numberOf(a.id))}
        keyOf={({ id }) => id}
        columns={{
          release: (release) => <a href={hrefOf("files", name, folderOf(release))}>Release {numberOf(release.id)}</a>,
          deployed: ({ created_unix_ms }) => formatDate(created_unix_ms),
          files: ({ files }) => formatNumber(files),
          size: ({ bytes }) => formatBytes(bytes),
          status: (release) =>
            release === live ? (
              <Badge tone="good">Live</Badge>
            ) : (
              <Button aria-label={`Make live: release ${numberOf(release.id)}`} disabled={Boolean(standby)} onClick={() => setRollback({ site, release })}>
                Make live
              </Button>
            ),
        }}
      />
      <small>
        To remove a release with its files, run <code>holdfast site drop {name} RELEASE</code>.
      </small>
      <RuleFile store={store} release={live} name="_headers" />
      <RuleFile store={store} release={live} name="_redirects" />
      {rollback && <RollbackDialog store={store} {...rollback} onClose={() => setRollback(undefined)} />}
    </>
  );
}

/** As nodes read a domain in the settings. */
function normalized(domain: string): string {
  return domain.trim().replace(/\.+$/, "").toLowerCase();
}

/** The nodes serve a site with the same scheme and port as the console. */
function urlOf(domain: string): string {
  return `${location.protocol}//${domain}${location.port && `:${location.port}`}/`;
}
