import { useQuery } from "@tanstack/react-query";
import type { Signer, Store } from "holdfast";
import { useCallback, useSyncExternalStore } from "react";

/** A signer for everything under `prefix`. The component renders again when the signer has renewed its URLs. */
export function useSigner(store: Store, prefix: string): { signer: Signer | undefined; error: unknown } {
  const { data: signer, error } = useQuery({
    queryKey: ["signer", store.bucket, prefix],
    queryFn: ({ signal }) => store.signer(prefix, { signal }),
    // It renews itself only while it has a subscriber, so an unused one must not be kept.
    gcTime: 0,
    staleTime: Infinity,
  });
  const subscribe = useCallback((listener: () => void) => signer?.subscribe(listener) ?? (() => undefined), [signer]);
  useSyncExternalStore(subscribe, () => signer?.expires.getTime());
  return { signer, error };
}
