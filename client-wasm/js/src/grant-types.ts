/** Public types for grants and `whoami`. */

import type { CallOptions } from "./types.js";
import type { Duration, ObjectRef } from "./url-types.js";

/** A viewer reads and lists. An editor also creates, replaces and deletes. */
export type GrantRole = "viewer" | "editor";

/** The users whose tokens have this value in one of the bucket's `grants.groups` claims. */
export interface Group {
  readonly claim: string;
  readonly value: string;
}

/** A token's `sub`, a verified e-mail address, or a group. */
export type Recipient = { readonly user: string } | { readonly email: string } | Group;

/** A file or folder that is shared with a recipient, who uses it with `store.through`. */
export interface Grant {
  /** It is not secret. */
  readonly id: string;
  readonly bucket: string;
  /** A folder if it ends with `/`, otherwise a file. */
  readonly path: string;
  readonly role: GrantRole;
  /** Null: an open invitation. */
  readonly to: Recipient | null;
  /** The name of the recipient's issuer. */
  readonly issuer: string;
  /** `user:ISSUER:SUBJECT`, `key:ID` or `root`. */
  readonly creator: string;
  /** The creator's verified address. */
  readonly creatorEmail?: string;
  /** The verified address of the user who accepted the invitation. */
  readonly acceptedEmail?: string;
  readonly created: Date;
  /** Null: never. For an open invitation, the end of the time to accept it. */
  readonly expires: Date | null;
  /** It reads the file only while that has the bytes that were shared. */
  readonly pinned: boolean;
  /** The `hash` of those bytes. */
  readonly pinnedHash?: string;
  /** The secret of an open invitation. Only its creator gets it. */
  readonly invitation?: string;
}

/** Options of `grants.invite`. */
export interface InviteOptions extends CallOptions {
  readonly role: GrantRole;
  /** From one second to ten years. Default: until it is revoked. */
  readonly expiresIn?: Duration | undefined;
  /** The name of the recipient's issuer. Default: the caller's own, or `default` for an access key. */
  readonly issuer?: string | undefined;
}

/** Options of `grants.create`. */
export interface GrantOptions extends InviteOptions {
  readonly to: Recipient;
}

/** The grants of a bucket. They need a cluster that enforces access. A store has {@link StoreGrants}. */
export interface Grants {
  /** Needs `grant` and the role's verbs on the path. A viewer's grant on an object is pinned to its bytes; others follow the key. */
  create(path: ObjectRef, options: GrantOptions): Promise<Grant>;
  /** Like `create`, for the first user who accepts `invitation` within 7 days. */
  invite(path: ObjectRef, options: InviteOptions): Promise<Grant & { readonly invitation: string }>;
  /** Rejects with `ForbiddenError` if the invitation has expired, was revoked, or was accepted by another user. */
  accept(invitation: string, options?: CallOptions): Promise<Grant>;
  /** The grants and open invitations whose paths begin with `prefix`, newest first. Needs `grant` on it. */
  list(prefix?: string, options?: CallOptions): Promise<Grant[]>;
  /** The grants for the calling user, in no particular order. The timeout applies to each page. */
  received(options?: CallOptions): AsyncIterable<Grant>;
  /** False if there was no such grant, perhaps because an earlier attempt of this call revoked it. */
  revoke(id: string, options?: CallOptions): Promise<boolean>;
}

/** `store.grants`, which has the calls that were added after 0.3.0 too. */
export interface StoreGrants extends Grants {
  /**
   * Changes a grant's role, and keeps its id. For its creator, and for callers with `grant` on its path. Rejects with
   * `NotFoundError` if the grant has ended.
   */
  setRole(id: string, role: GrantRole, options?: CallOptions): Promise<Grant>;
}

/** The caller, as the bucket sees it. */
export interface WhoAmI {
  readonly kind: "anonymous" | "user" | "key" | "link" | "monitor" | "backup" | "admin";
  /** The `owner` of the objects that it puts. */
  readonly owner?: string;
  /** The name of a user's issuer. */
  readonly issuer?: string;
  /** A user's `sub`. */
  readonly user?: string;
  /** In lower case. Absent unless the bucket has `grants.email` and the address is verified. */
  readonly email?: string;
  /** Why a user has no `email` although the bucket has `grants.email`: a sentence that names the claim. */
  readonly emailProblem?: string;
  readonly groups: readonly Group[];
  /** Of its token. Null: never. */
  readonly expires: Date | null;
  /** False: everybody may do everything. */
  readonly enforced: boolean;
}
