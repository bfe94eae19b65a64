/** The buckets with a `[website]`. */

import { Globe, RefreshCw } from "lucide-react";
import { settingsOf } from "../buckets/settings.js";
import { useBuckets } from "../buckets/use-buckets.js";
import { useSession } from "../session/session.js";
import { Button } from "../ui/controls.js";
import { PageHeader } from "../ui/layout.js";
import { Empty, Loaded } from "../ui/states.js";
import { SiteCard } from "./site-card.js";

export function WebsitesView() {
  const { queries } = useSession();
  const query = useBuckets();
  const refresh = () => Promise.all([query.refetch(), queries.invalidateQueries({ queryKey: ["site"] })]);
  return (
    <>
      <PageHeader title="Websites" subtitle="Static sites that the nodes serve under their own domains.">
        <Button icon={RefreshCw} busy={query.isFetching} onClick={refresh}>
          Refresh
        </Button>
      </PageHeader>
      <Loaded query={query}>
        {(buckets) => {
          const cards = buckets.flatMap((bucket) => {
            const website = settingsOf(bucket.config)?.website;
            return website ? [<SiteCard key={bucket.name} bucket={bucket} website={website} />] : [];
          });
          return cards.length > 0 ? cards : <NoWebsites />;
        }}
      </Loaded>
    </>
  );
}

function NoWebsites() {
  return (
    <Empty icon={Globe} title="No websites yet">
      <p>Publish the directory “dist” as the bucket “www”:</p>
      <code className="command">holdfast site deploy dist www</code>
      <p>
        To remove one of its releases later, use <code>holdfast site drop BUCKET RELEASE</code>.
      </p>
    </Empty>
  );
}
