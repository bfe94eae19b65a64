/** Sends one test event when it opens, and shows the receiver's answer. */

import { useQuery } from "@tanstack/react-query";
import { useSession } from "../session/session.js";
import { InfoDialog } from "../ui/dialog.js";
import { ErrorNotice, Loading, Notice } from "../ui/states.js";
import { Answer } from "./answer.js";

export function TestDialog({ name, onClose }: { name: string; onClose(): void }) {
  const { admin } = useSession();
  const { data, error, isPending } = useQuery({
    queryKey: ["hook-test", name],
    queryFn: ({ signal }) => admin.testHook(name, { signal }),
    gcTime: 0,
  });
  return (
    <InfoDialog title={`Test of ${name}`} onClose={onClose}>
      {isPending && <Loading label="Waiting up to 15 s for the receiver…" />}
      <ErrorNotice error={error} />
      {data && (
        <>
          <Notice tone={data.ok ? "good" : "bad"}>{data.ok ? "The receiver accepted the test event." : "The test failed: a delivery needs a 2xx answer."}</Notice>
          <Answer answer={data} />
        </>
      )}
    </InfoDialog>
  );
}
