/** A page about one bucket, with a selector for it. */

import type { BucketInfo } from "holdfast";
import { Database } from "lucide-react";
import type { ReactNode } from "react";
import { useBuckets } from "../buckets/use-buckets.js";
import { hrefOf, navigate, useRoute, type View } from "../shell/route.js";
import { Select } from "../ui/controls.js";
import { sentence } from "../ui/format.js";
import { PageHeader } from "../ui/layout.js";
import { Empty, Loaded } from "../ui/states.js";

export function BucketPage({
  view,
  subtitle,
  children,
}: {
  view: View;
  subtitle: string;
  children(bucket: BucketInfo): ReactNode;
}) {
  const query = useBuckets();
  const wanted = useRoute().bucket;
  const buckets = query.data ?? [];
  const bucket = wanted === "" ? buckets[0] : buckets.find(({ name }) => name === wanted);
  return (
    <>
      <PageHeader title={sentence(view)} subtitle={subtitle}>
        {bucket && (
          <Select
            label="Bucket"
            value={bucket.name}
            options={buckets.map(({ name }) => name)}
            onValue={(name) => navigate(view, name)}
          />
        )}
      </PageHeader>
      <Loaded query={query}>
        {() =>
          bucket ? (
            children(bucket)
          ) : (
            <Empty icon={Database} title={wanted ? "Bucket not found" : "No buckets yet"}>
              <a href={hrefOf("files")}>Go to buckets</a>
            </Empty>
          )
        }
      </Loaded>
    </>
  );
}
