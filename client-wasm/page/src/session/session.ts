/** Everything that belongs to one sign-in. Signing out drops it, with its cached data and its uploads. */

import { MutationCache, QueryCache, QueryClient } from "@tanstack/react-query";
import { type Buckets, Store } from "holdfast";
import { Admin, type Role } from "holdfast/admin";
import { createContext, use } from "react";
import { codeOf, isDenied, reworded } from "../ui/errors.js";
import { UploadQueue } from "../uploads/upload-queue.js";

/** The page's own folder, which a proxy may serve under a path. */
export const ENDPOINT = new URL(".", location.href).href.replace(/\/$/, "");

export interface Session {
  /** A backup key gets the views of a data key. */
  readonly role: Exclude<Role, "backup">;
  readonly hasToken: boolean;
  readonly accessWarning: string;
  readonly admin: Admin;
  readonly buckets: Buckets;
  readonly queries: QueryClient;
  readonly uploads: UploadQueue;
  store(bucket: string): Store;
  /** Signs out if the error says that the token is no longer valid. */
  onError(error: unknown): void;
  signOut(): void;
}

export const SessionContext = createContext<Session | undefined>(undefined);

export function useSession(): Session {
  const session = use(SessionContext);
  if (session === undefined) throw new Error("useSession needs a SessionGate");
  return session;
}

/** Rejects with `unauthenticated` if the cluster refuses the token, or needs one. */
export async function openSession(token: string | undefined, onEnd: (reason?: Error) => void): Promise<Session> {
  const admin = new Admin({ endpoints: ENDPOINT, token });
  const uploads = new UploadQueue();
  const stores = new Map<string, Store>();
  const store = (bucket: string): Store => {
    const found = stores.get(bucket) ?? new Store({ endpoints: ENDPOINT, publicUrl: ENDPOINT, bucket, token });
    stores.set(bucket, found);
    return found;
  };
  let hasEnded = false;
  const end = (reason?: Error): void => {
    if (hasEnded) return;
    hasEnded = true;
    uploads.clear();
    for (const each of stores.values()) void each.close();
    onEnd(reason);
  };
  const onError = (error: unknown): void => {
    if (codeOf(error) === "unauthenticated") end(reworded("Your token has expired or was revoked. Sign in again.", error));
  };
  const queries = new QueryClient({
    queryCache: new QueryCache({ onError }),
    mutationCache: new MutationCache({ onError }),
    // The package retries by itself, and a node on loopback is reachable while the browser is offline.
    defaultOptions: {
      queries: { retry: false, networkMode: "always", refetchOnWindowFocus: false },
      mutations: { networkMode: "always", gcTime: 0 },
    },
  });
  // Bucket administration does not depend on the store's own bucket.
  const { buckets } = store("console");
  return {
    ...(await probe(admin)),
    hasToken: token !== undefined,
    admin,
    buckets,
    queries,
    uploads,
    store,
    onError,
    signOut: () => end(),
  };
}

/** No call describes a token, so its role is inferred. That only chooses the views: the nodes enforce access. */
async function probe(admin: Admin): Promise<Pick<Session, "role" | "accessWarning">> {
  const [status, keys] = await Promise.allSettled([admin.status(), admin.listKeys()]);
  if (status.status === "rejected") {
    if (codeOf(status.reason) !== "forbidden") throw status.reason;
    return { role: "data", accessWarning: "" };
  }
  // An administrator must get in while the access settings are unavailable.
  const role = keys.status === "rejected" && isDenied(keys.reason) ? "monitor" : "admin";
  return { role, accessWarning: status.value.accessWarning ?? "" };
}
