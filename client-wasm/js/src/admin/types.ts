/** Public types of `holdfast/admin`. */

import type { BucketConfig, Verb } from "../access-types.js";
import type { ClusterStatus, NodeStatus, StoreOptions } from "../types.js";
import type { Duration } from "../url-types.js";

/** As for a `Store`, except for the timeout. */
export interface AdminOptions
  extends Pick<StoreOptions, "endpoints" | "endpointsOnly" | "headers" | "token" | "fetch"> {
  /** The default of {@link AdminCallOptions.timeout}: 15 s unless given. */
  readonly timeout?: number;
}

export interface AdminCallOptions {
  readonly signal?: AbortSignal;
  /** How long to wait for one node before trying the next, in ms. */
  readonly timeout?: number;
}

/** `admin`: everything. `monitor`: status and metrics. `data`: objects only. `backup`: reads all objects, versions and settings. */
export type Role = "admin" | "monitor" | "data" | "backup";

/** Only a scoped key (role `data`) has a bucket, a prefix and verbs. The defaults are all buckets and keys, and every verb but `share`, `grant`, `history` and `purge`. */
export interface KeyRequest {
  readonly name: string;
  /** Default: `data`. `backup` needs feature level 4. */
  readonly role?: Role;
  readonly bucket?: string;
  readonly prefix?: string;
  readonly verbs?: readonly Verb[];
  /**
   * In place of `bucket`, `prefix` and `verbs`: 1 to 100, of which a request needs one. Several need feature level 4.
   * If those fields are given too, they must repeat the first scope, or narrow the only one.
   */
  readonly scopes?: readonly KeyScope[];
  /** When the key, its signed URLs and its share links stop working. Default: never. Needs feature level 4. */
  readonly expires?: Date | undefined;
}

/** Some verbs under a prefix, with the defaults of {@link KeyRequest}. */
export interface KeyScope {
  /** Empty for all buckets. */
  readonly bucket: string;
  readonly prefix?: string;
  readonly verbs?: readonly Verb[];
}

/** A key with S3 credentials that an app already has. */
export interface KeyImport extends KeyRequest {
  readonly accessKeyId: string;
  /** A node that is reachable beyond loopback refuses a weak one. */
  readonly secretAccessKey: string;
}

/** The settings of an issuer that need feature level 5. */
export interface IssuerDetails {
  /** Tokens for these audiences are accepted too. At most 15. */
  readonly moreAudiences?: readonly string[];
  /** Whether the console offers this issuer for signing in, with `audience` as its client id. Not with a `secret`. */
  readonly console?: boolean;
  /** The scopes that the console asks for, separated by spaces. Default: `openid profile email`. */
  readonly consoleScopes?: string;
  /** Up to 32 entries `CLAIM=VALUE`. A user who matches any of them is an administrator. Not for the issuer `default`. */
  readonly admin?: readonly string[];
  /** Up to 32 entries `CLAIM=VALUE`. A user who matches any of them, and none of `admin`, has a monitor key's rights. */
  readonly monitor?: readonly string[];
}

/** A source of users' JWTs. Without `jwksUrl`, `publicKey` and `secret`, its keys are found by OIDC discovery. */
export interface IssuerRequest extends IssuerDetails {
  /** What rules call it. Default: `default`, which rules without an issuer mean. */
  readonly name?: string;
  /** The tokens' `iss`. */
  readonly url: string;
  /** Must be among the tokens' `aud`. */
  readonly audience: string;
  readonly jwksUrl?: string;
  /** PEM, or a JWK set. */
  readonly publicKey?: string;
  /** For HS256, at least 32 bytes. */
  readonly secret?: string;
  /** Default: HS256 with a secret, otherwise all supported asymmetric algorithms. */
  readonly algorithms?: readonly string[];
}

/** An issuer without its secret. The package returns a {@link ListedIssuer}, which has no optional fields. */
export interface Issuer extends Required<Omit<IssuerRequest, "secret" | keyof IssuerDetails>>, IssuerDetails {
  /** False also from nodes older than 0.2. */
  readonly hasSecret: boolean;
}

/** An entry of `listIssuers`. Settings that the issuer does not have are empty. */
export interface ListedIssuer extends Omit<Issuer, keyof IssuerDetails>, Required<IssuerDetails> {}

/** An access key without its secret. The package returns a {@link ListedKey}, which has fewer optional fields. */
export interface AccessKey extends Required<Omit<KeyRequest, "expires" | "scopes">> {
  readonly id: string;
  /** For S3: the imported ID, or else `id`. */
  readonly accessKeyId: string;
  readonly created: Date;
  /** Absent if it never expires. An expired key is listed until it is revoked. */
  readonly expires?: Date;
  /** The first is also in `bucket`, `prefix` and `verbs`. Other roles than `data`, and the keys of `mc admin`, have none. */
  readonly scopes?: readonly Required<KeyScope>[];
  /** Attached with `mc admin`. `(inline)` is a service account's own, which narrows its parent's rights. */
  readonly policies?: readonly string[];
  /** Of a service account: the `id` of its user's key, or `root`. */
  readonly parent?: string;
  /** By `mc admin`. A service account also stops working while its parent is disabled. */
  readonly disabled?: boolean;
  /** Present if the key no longer works, because the data key behind its token was rotated out. */
  readonly retired?: boolean;
}

/** An entry of `listKeys`. */
export interface ListedKey extends AccessKey {
  readonly scopes: readonly Required<KeyScope>[];
  readonly policies: readonly string[];
  readonly disabled: boolean;
}

/** The token cannot be retrieved again. For S3, these are the access key ID and the secret access key. */
export interface CreatedKey {
  readonly id: string;
  readonly token: string;
}

/** An upload that has not become an object. Its bytes count towards quotas. */
export interface OpenUpload {
  readonly bucket: string;
  readonly key: string;
  /** 32 hex digits. */
  readonly id: string;
  /** Received so far. */
  readonly bytes: number;
  /** Since its latest chunk or part. */
  readonly idleMs: number;
  /** An S3 multipart upload. */
  readonly multipart: boolean;
}

export interface UploadList {
  /** The largest first, at most 1,000. */
  readonly uploads: readonly OpenUpload[];
  /** There are more: abort some, or list a longer prefix. */
  readonly truncated: boolean;
}

/** A request to evaluate. Without `token` and `claims` its caller is anonymous. */
export interface ExplainRequest {
  readonly bucket: string;
  /** For `list`, the prefix. */
  readonly key: string;
  readonly verb: Verb;
  readonly token?: string;
  readonly claims?: Readonly<Record<string, unknown>>;
  /** The issuer of `claims`. Default: `default`. */
  readonly issuer?: string;
  /** Bytes. */
  readonly size?: number;
  readonly contentType?: string;
  /** Settings in TOML or JSON to try in place of the bucket's own. */
  readonly config?: string;
  /** The id of a grant that the request goes through. */
  readonly grant?: string;
}

export interface Explanation {
  readonly allowed: boolean;
  /** The verdict, then one line for each rule. */
  readonly lines: readonly string[];
}

/** A node's own figures. */
export interface NodeReport {
  /** Including tombstones. */
  readonly records: number;
  readonly bytes: number;
  readonly freeBytes: number;
  /** Since its last anti-entropy pass, if any. */
  readonly censusMsAgo: number | undefined;
  /** Since its last complete scrub, if any. */
  readonly scrubbedMsAgo: number | undefined;
  /** Undefined unless a scrub is running. */
  readonly scrubPercent: number | undefined;
  readonly scrubLate: boolean;
  /** From other replicas, since it started. */
  readonly copiedBytes: number;
  /** Its `copy-rate` in bytes per second, if set. */
  readonly copyRateMax: number | undefined;
  /** Client operations since its baseline p99 latency is known, and those over 1.25 times that latency. */
  readonly operations: number;
  readonly slowOperations: number;
  /** Undefined if the node's version does not compact. */
  readonly compaction: Compaction | undefined;
}

export interface Compaction {
  /** Disk space still taken by deleted and replaced objects of up to 1 MiB. */
  readonly garbageBytes: number;
  /** Compaction or migration has work. */
  readonly running: boolean;
  /** Bodies that await migration from an older data folder format. */
  readonly unmigratedBodies: number;
}

export interface FullNodeStatus extends Omit<NodeStatus, "report"> {
  readonly started: Date;
  /** Bytes. */
  readonly capacity: number;
  /** Whether it encrypts its data folder, or declares an encrypted volume. */
  readonly encrypted?: boolean;
  /** Undefined if the node has not answered recently. */
  readonly report: NodeReport | undefined;
  /** The host of its peer address, by which commands name its machine. Undefined if it is not known. */
  readonly host?: string | undefined;
  /** Its folder among `data-dirs`, while a node of its machine answers. */
  readonly folder?: string | undefined;
  /** When its maintenance ends at the latest. Undefined if it is not in maintenance. */
  readonly maintenanceUntil?: Date | undefined;
}

/** The fields of `store.cluster()`, and those for operators. */
export interface FullStatus extends Omit<ClusterStatus, "nodes"> {
  readonly nodes: readonly FullNodeStatus[];
  readonly replication: number;
  /** The erasure code of objects over 1 MiB, such as `4+2`. Undefined if they are replicated. */
  readonly coding?: string | undefined;
  readonly featureLevel: number;
  /** Client requests and repairs in flight on the answering node. */
  readonly operations: number;
  readonly repairs: number;
  /** Partitions that have arrived since the current rebalance began. */
  readonly moved: number;
  /** Why the registry refuses writes, or empty. */
  readonly registryAlarm: string;
  /** Sentences for the operator, apart from `accessWarning`. */
  readonly warnings?: readonly string[];
  /** Empty from nodes older than 0.3. */
  readonly risks?: readonly Risk[];
  /** Of the answering node. Undefined from nodes older than 0.3. */
  readonly machine?: MachineStatus | undefined;
  /** The critical ones come first. `warnings` and `accessWarning` repeat some. Undefined from nodes older than 0.4. */
  readonly findings?: readonly Finding[] | undefined;
}

/** A problem that needs an operator, as `holdfast doctor` prints it. */
export interface Finding {
  /** Its kind, such as `certificate`. Later versions may add codes. */
  readonly code: string;
  readonly severity: "critical" | "warning";
  readonly problem: string;
  /** Plain text, with commands between backticks. */
  readonly remedy: string;
}

/** The worst single loss of one kind, on top of the nodes that are unreachable now. */
export interface Risk {
  readonly loss: "disk" | "machine" | "zone";
  /** Partitions that would have no quorum. 0: the cluster survives the loss. */
  readonly partitions: number;
  /** How many of that kind hold replicas. */
  readonly domains: number;
}

export interface MachineStatus {
  /** Its `data-dirs`, by name. `fault` says why a folder's node does not run, or is empty. */
  readonly disks: readonly { readonly folder: string; readonly fault: string }[];
  /** Empty without `run-etcd`. */
  readonly etcdMembers: readonly EtcdMember[];
  /** Of this machine's `etcd-cert`, with `run-etcd`. */
  readonly etcdCertificateExpires: Date | undefined;
}

export interface EtcdMember {
  readonly url: string;
  /** It answers, votes and knows a leader. */
  readonly healthy: boolean;
  /** Undefined if it is not known. */
  readonly certificateExpires: Date | undefined;
}

export interface LayoutChange {
  /** Full node ids. */
  readonly drain?: readonly string[];
  readonly undrain?: readonly string[];
  readonly replication?: number;
  /** Accepts more replicas in one zone than before. */
  readonly shareZones?: boolean;
}

export interface LayoutPlan {
  readonly change: LayoutChange;
  /** The layout that it was planned for. */
  readonly layoutVersion: number;
  /** Partitions to move, and the replicas to create for them. */
  readonly moving: number;
  readonly copies: number;
  /** Partitions per node, before and after. */
  readonly nodes: readonly { readonly id: string; readonly holds: number; readonly willHold: number }[];
  readonly records: number;
  readonly bytes: number;
  /** Copies missing from `records` and `bytes`, because no replica answered. */
  readonly copiesUnmeasured: number;
  /** Estimated duration without and with client load. */
  readonly idleMs: number;
  readonly busyMs: number;
}

export type ScrubStage = "unknown" | "comparing" | "checkpointing" | "reading" | "repairing" | "sound";

export interface ScrubStatus {
  /** Pass it to `scrub` to follow this scrub. */
  readonly id: string;
  /** Every node has finished, and every partition is healthy. */
  readonly sound: boolean;
  readonly unhealthyPartitions: number;
  readonly nodes: readonly {
    readonly id: string;
    readonly url: string;
    /** `unknown` if the node does not answer. */
    readonly stage: ScrubStage;
    readonly percent: number;
    /** Corruptions found since the node started. */
    readonly damageFound: number;
  }[];
}

export interface ExpireOptions extends AdminCallOptions {
  /** True only reports what would be deleted. False deletes it. */
  readonly dryRun: boolean;
  /** Default: the whole bucket. */
  readonly prefix?: string;
  /** Only with `dryRun`: settings to try in place of the bucket's. A string is TOML. */
  readonly config?: BucketConfig | string;
  /** Only with `dryRun`: judges as if this much time had passed. */
  readonly ahead?: Duration;
}

/** Something that an expiry rule deletes. */
export interface ExpiredEntry {
  readonly key: string;
  /** A current object, a noncurrent version, a delete marker or an unfinished upload. */
  readonly kind: "object" | "version" | "marker" | "upload";
  /** Of a version, marker or upload. */
  readonly id: string;
  readonly size: number;
  /** The rule's id. */
  readonly rule: string;
}
