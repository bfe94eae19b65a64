/** The navigation, and the view that the route and the role select. */

import {
  CloudUpload,
  Folder,
  Gauge,
  Globe,
  KeyRound,
  Link,
  LogIn,
  LogOut,
  Menu,
  Server,
  ShieldCheck,
  SunMoon,
  UserCheck,
  Users,
  Webhook,
} from "lucide-react";
import { useEffect, useRef, useState } from "react";
import { KeysView } from "../access/keys-view.js";
import { QuotasView } from "../access/quotas-view.js";
import { RulesView } from "../access/rules-view.js";
import { BucketsView } from "../buckets/buckets-view.js";
import { OpenLocation } from "../buckets/open-location.js";
import { ClusterView } from "../cluster/cluster-view.js";
import { FolderView } from "../files/folder-view.js";
import { GrantsView } from "../grants/grants-view.js";
import { TrashView } from "../history/trash-view.js";
import { IssuersView } from "../issuers/issuers-view.js";
import { LinksView } from "../links/links-view.js";
import { useSession } from "../session/session.js";
import { Button, IconButton } from "../ui/controls.js";
import { sentence } from "../ui/format.js";
import { Notice } from "../ui/states.js";
import { UnfinishedView } from "../uploads/unfinished-view.js";
import { UploadPanel } from "../uploads/upload-panel.js";
import { WebhooksView } from "../webhooks/webhooks-view.js";
import { WebsitesView } from "../websites/websites-view.js";
import { hrefOf, useRoute } from "./route.js";
import { toggleTheme } from "./theme.js";

const ICONS = {
  files: Folder,
  links: Link,
  grants: UserCheck,
  websites: Globe,
  keys: KeyRound,
  issuers: Users,
  rules: ShieldCheck,
  quotas: Gauge,
  uploads: CloudUpload,
  webhooks: Webhook,
  cluster: Server,
};
const VIEWS = {
  admin: ["files", "links", "grants", "websites", "keys", "issuers", "rules", "quotas", "uploads", "webhooks", "cluster"],
  monitor: ["cluster"],
  data: ["files", "links", "grants"],
} as const;
const ROLES = { admin: "Administrator", monitor: "Monitor", data: "Data access" };

export function Shell() {
  const { role, hasToken, person, accessWarning, signOut } = useSession();
  const { view: wanted, bucket, prefix, hook } = useRoute();
  const view = VIEWS[role].find((each) => each === wanted) ?? VIEWS[role][0];
  // The trash belongs to Files, and has no entry in the navigation.
  const shown = wanted === "trash" && view === "files" && bucket !== "" ? "trash" : view;
  const [isMenuOpen, setMenuOpen] = useState(false);
  const main = useRef<HTMLElement>(null);
  useEffect(() => {
    document.title = [hook, prefix, bucket, sentence(shown), "Holdfast"].filter(Boolean).join(" · ");
    // Navigating may have removed the focused element.
    if (document.activeElement === document.body) main.current?.focus();
  }, [shown, bucket, prefix, hook]);

  return (
    <div className="shell">
      <header className="sidebar">
        <a className="brand" href="#/">
          <img src="_console/icon.svg" alt="" width={26} height={26} />
          Holdfast
        </a>
        <Button className="button menu" icon={Menu} aria-expanded={isMenuOpen} onClick={() => setMenuOpen(!isMenuOpen)}>
          Menu
        </Button>
        <nav aria-label="Main">
          {VIEWS[role].map((each) => (
            <NavLink key={each} view={each} isCurrent={each === view} onClick={() => setMenuOpen(false)} />
          ))}
        </nav>
        <div className="account row wrap">
          {person && <strong title={person.name}>{person.name}</strong>}
          <div className="grow">
            <div>{hasToken ? ROLES[role] : "No authentication"}</div>
            <a className="muted" href="_console/licenses.txt" target="_blank" rel="noopener">
              Licenses
            </a>
          </div>
          <IconButton icon={SunMoon} label="Switch theme" onClick={toggleTheme} />
          {hasToken && <IconButton icon={LogOut} label="Sign out" onClick={signOut} />}
          {!hasToken && role !== "admin" && <IconButton icon={LogIn} label="Sign in" onClick={signOut} />}
        </div>
      </header>
      <main key={view} ref={main} tabIndex={-1}>
        {/* The cluster view has this warning among its findings. */}
        {accessWarning && view !== "cluster" && <Notice tone="warn">{sentence(accessWarning)}</Notice>}
        {shown === "files" && bucket !== "" && (
          <FolderView key={`${bucket}/${prefix}`} bucket={bucket} prefix={prefix} />
        )}
        {view === "files" && bucket === "" && (role === "admin" ? <BucketsView /> : <OpenLocation view="files" />)}
        {shown === "trash" && <TrashView key={`${bucket}/${prefix}`} bucket={bucket} prefix={prefix} />}
        {view === "links" && <LinksView />}
        {view === "grants" && <GrantsView />}
        {view === "websites" && <WebsitesView />}
        {view === "keys" && <KeysView />}
        {view === "issuers" && <IssuersView />}
        {view === "rules" && <RulesView />}
        {view === "quotas" && <QuotasView />}
        {view === "uploads" && <UnfinishedView />}
        {view === "webhooks" && <WebhooksView />}
        {view === "cluster" && <ClusterView />}
      </main>
      <UploadPanel />
    </div>
  );
}

function NavLink({ view, isCurrent, onClick }: { view: keyof typeof ICONS; isCurrent: boolean; onClick(): void }) {
  const { bucket, prefix } = useRoute();
  const Icon = ICONS[view];
  const href = hrefOf(view, ["links", "grants", "rules", "quotas", "uploads"].includes(view) ? bucket : "", view === "grants" ? prefix : "");
  return (
    <a href={href} aria-current={isCurrent ? "page" : undefined} onClick={onClick}>
      <Icon />
      {sentence(view)}
    </a>
  );
}
