import { useQuery } from "@tanstack/react-query";
import { useSession } from "../session/session.js";

export function useBuckets(enabled = true) {
  const { buckets } = useSession();
  return useQuery({ queryKey: ["buckets"], queryFn: ({ signal }) => buckets.list({ signal }), enabled });
}
