/** The signed-in page: navigation, usage, and the place that the URL names. */

import { useConnection, useUsage } from "holdfast/react";
import { Clock, CloudOff, HardDrive, Link, LogOut, Trash2, Users } from "lucide-react";
import { useState } from "react";

import { IconButton, Sheet } from "./controls.js";
import { FolderView } from "./folder.js";
import { Found } from "./found.js";
import type { Library } from "./library.js";
import { NoticeProvider, Notices } from "./notices.js";
import { QuestionProvider } from "./questions.js";
import { hrefOf, useRoute } from "./route.js";
import { ShareLinks } from "./share-links.js";
import { Invitation, SharedItem, SharedWithMe } from "./shared.js";
import { sizeText } from "./text.js";
import { Trash } from "./trash.js";

export function Drive({ library, onSignOut }: { library: Library; onSignOut(): void }) {
  const route = useRoute();
  const view = route.grant || route.invitation ? "shared" : route.view;
  const isOffline = useConnection(library.store) === "offline";
  const { usage, refresh } = useUsage(library.store, library.root);
  const quota = usage?.quota;
  const [showsLinks, setShowsLinks] = useState(false);
  return (
    // The usage follows the listing, in which a purge changes nothing.
    <NoticeProvider onTaskEnded={refresh}>
      <QuestionProvider>
        <div className="drive">
          <header className="row">
            <h1>Holdfast <span>Drive</span></h1>
            <span id="user" className="name grow">{library.user}</span>
            <IconButton icon={Link} label="Share links" onClick={() => setShowsLinks(true)} />
            <IconButton icon={LogOut} label="Sign out" onClick={onSignOut} />
          </header>
          <div className="side">
            <nav aria-label="Places">
              <a href={hrefOf({})} aria-current={!view}><HardDrive size={20} /> My files</a>
              <a href={hrefOf({ view: "shared" })} aria-current={view === "shared"}><Users size={20} /> Shared with me</a>
              <a href={hrefOf({ view: "recent" })} aria-current={view === "recent"}><Clock size={20} /> Recent</a>
              <a href={hrefOf({ view: "trash" })} aria-current={view === "trash"}><Trash2 size={20} /> Trash</a>
            </nav>
            {quota && (
              <label id="quota" title="With the trash and earlier versions">
                <progress value={quota.used} max={quota.limit} />{sizeText(quota.used)} of {sizeText(quota.limit)}
              </label>
            )}
          </div>
          <main>
            {isOffline && <p className="notice" role="status"><CloudOff size={18} /> You are offline. Uploads continue when the connection is back.</p>}
            <Place library={library} />
          </main>
          <Notices />
          {showsLinks && <Sheet title="Share links" onClose={() => setShowsLinks(false)}><ShareLinks library={library} /></Sheet>}
        </div>
      </QuestionProvider>
    </NoticeProvider>
  );
}

function Place({ library }: { library: Library }) {
  const { view, folder, grant, invitation } = useRoute();
  if (invitation) return <Invitation key={invitation} store={library.store} invitation={invitation} />;
  if (grant) return <SharedItem key={grant} own={library} id={grant} folder={folder} />;
  if (view === "shared") return <SharedWithMe own={library} />;
  if (view === "trash") return <Trash library={library} />;
  if (view === "recent") return <><h2 className="title">Recent</h2><Found library={library} folder={library.root} name="" /></>;
  return <FolderView key={folder} library={library} folder={folder ?? library.root} />;
}
