/** Everything that belongs to one sign-in. Signing out drops it, with its cached data and its uploads. */

import { MutationCache, QueryCache, QueryClient } from "@tanstack/react-query";
import { type Buckets, Store } from "holdfast";
import { Admin, type Role } from "holdfast/admin";
import { createContext, use } from "react";
import { codeOf, isDenied, reworded } from "../ui/errors.js";
import { UploadQueue } from "../uploads/upload-queue.js";
import { ENDPOINT } from "./address.js";
import type { Person } from "./person.js";

/** A key or JWT that was typed in, a person with single sign-on, or nothing for an open cluster. */
export type Credential = string | Person | undefined;

export interface Session {
  /** A backup key gets the views of a data key. */
  readonly role: Exclude<Role, "backup">;
  readonly hasToken: boolean;
  /** Present after single sign-on. */
  readonly person: Person | undefined;
  readonly accessWarning: string;
  readonly admin: Admin;
  readonly buckets: Buckets;
  readonly queries: QueryClient;
  readonly uploads: UploadQueue;
  store(bucket: string): Store;
  /** Signs out if the error says that the token is no longer valid, and checks the role again after a refusal. */
  onError(error: unknown): void;
  signOut(): void;
}

export const SessionContext = createContext<Session | undefined>(undefined);

export function useSession(): Session {
  const session = use(SessionContext);
  if (session === undefined) throw new Error("useSession needs a SessionGate");
  return session;
}

interface SessionEvents {
  onEnd(reason?: Error): void;
  /** The token has another role now. `session` replaces the earlier one. */
  onRoleChanged(session: Session): void;
}

/** Rejects with `unauthenticated` if the cluster refuses the token, or needs one. */
export async function openSession(credential: Credential, { onEnd, onRoleChanged }: SessionEvents): Promise<Session> {
  const person = typeof credential === "object" ? credential : undefined;
  const token = typeof credential === "object" ? credential.token : credential;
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
    person?.signOut();
    uploads.clear();
    for (const each of stores.values()) void each.close();
    onEnd(reason);
  };
  let isCheckingRole = false;
  const checkRole = async (): Promise<void> => {
    if (isCheckingRole || session.role === "data") return;
    isCheckingRole = true;
    // If the check fails, the view still shows the refusal, and the next one checks again.
    const present = await probe(admin).catch(() => session);
    isCheckingRole = false;
    if (hasEnded || present.role === session.role) return;
    session = { ...session, ...present };
    onRoleChanged(session);
  };
  const onError = (error: unknown): void => {
    if (codeOf(error) === "forbidden") void checkRole();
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
  const access = await probe(admin);
  // Only now, because there is no dialog that could ask for a new sign-in until the session is open.
  person?.subscribe(() => {
    const isExpired = person.getSnapshot() !== undefined;
    if (isExpired) return uploads.hold();
    uploads.release();
    // A Store's calls wait only 30 s for their token.
    void queries.refetchQueries({ type: "active", predicate: ({ state }) => codeOf(state.error) === "timeout" });
  });
  let session: Session = {
    ...access,
    hasToken: token !== undefined,
    person,
    admin,
    buckets,
    queries,
    uploads,
    store,
    onError,
    signOut: () => end(),
  };
  return session;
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
