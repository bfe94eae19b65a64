/** Moves the grants of a renamed folder. A grant whose successor might open more, or last longer, gets none. */

import type { Grant } from "../grant-types.js";
import type { ObjectInfo } from "../types.js";
import { isFolder, type Job, tolerating } from "./job.js";
import type { Plan } from "./rename-plan.js";

/** A lifetime counts from the request's arrival, so it is shortened by more than the request may take. */
const [CREATE_TIMEOUT_MS, EXPIRY_MARGIN_MS] = [20_000, 30_000];
/** The codes with which a caller, or a cluster, turns out to have no sharing. */
export const NO_SHARING = ["forbidden", "unauthenticated", "invalid"] as const;

export class GrantMover {
  readonly #job: Job;
  readonly #plan: Plan;
  /** Another's grant rests on that user's rules, which may allow less than the caller's. */
  #own: readonly Grant[] = [];
  #atTarget: readonly Grant[] = [];
  readonly #ended: Grant[] = [];

  constructor(job: Job, plan: Plan) {
    this.#job = job;
    this.#plan = plan;
  }

  /** Reads the grants, and refuses a rename that would show them other files. Changes nothing. */
  async prepare(): Promise<void> {
    const job = this.#job;
    const grants = await this.#atSource();
    const owner = grants.length > 0 ? (await job.store.whoami(await job.step())).owner : undefined;
    this.#own = grants.filter(({ creator, to }) => creator === owner && to !== null);
    this.#atTarget = this.#own.length > 0 ? await job.store.grants.list(this.#plan.to, await job.step()) : [];
    for (const grant of this.#own.filter((each) => isFolder(each.path) && !this.#hasSuccessor(each))) {
      const target = this.#targetOf(grant);
      const exposed = this.#plan.otherKeys.find((key) => key.startsWith(target));
      if (exposed !== undefined) {
        const message = `the grant on ${JSON.stringify(grant.path)} would open other files of the new folder: revoke it, or choose an empty folder`;
        throw job.error({ code: "condition-failed", message }, exposed);
      }
    }
  }

  /** Before any file moves: a later call could not tell moved files from those that the new folder had before. */
  async moveFolders(): Promise<void> {
    for (const grant of this.#own.filter(({ path }) => isFolder(path))) {
      await this.move(grant, this.#targetOf(grant));
    }
  }

  /** The grants that open this file, and move with it. */
  onFile({ key, hash }: ObjectInfo): Grant[] {
    return this.#own.filter(({ path, pinned, pinnedHash }) => path === key && !isFolder(path) && (!pinned || pinnedHash === hash));
  }

  /** Replaces `grant` at once, so that its sharer is not left with two to revoke. */
  async move(grant: Grant, target: string | ObjectInfo): Promise<void> {
    if (this.#hasSuccessor(grant)) {
      await this.#revoke(grant);
      return;
    }
    const successor = await this.#create(grant, target);
    if (successor === undefined) {
      return;
    }
    // If there is nothing to revoke, somebody has ended the grant since it was listed.
    if (endOf(successor) > endOf(grant) || !await this.#revoke(grant)) {
      // An abort must not stop this.
      await this.#job.store.grants.revoke(successor.id);
      await this.#revoke(grant);
      this.#ended.push(grant);
    }
  }

  /** Revokes the rest, which would open a later folder of the old name. Returns all that got no successor. */
  async finish(): Promise<Grant[]> {
    for (const grant of await this.#atSource()) {
      await this.#revoke(grant);
      this.#ended.push(grant);
    }
    return this.#ended;
  }

  async #create(grant: Grant, target: string | ObjectInfo): Promise<Grant | undefined> {
    const { to, role, issuer, expires } = grant;
    const seconds = expires === null ? Infinity : Math.floor((expires.getTime() - await this.#clusterTime() - EXPIRY_MARGIN_MS) / 1_000);
    if (to === null || seconds < 1) {
      return undefined;
    }
    const lifetime = expires && { expiresIn: `${seconds}s`, timeout: CREATE_TIMEOUT_MS };
    return this.#job.store.grants.create(target, { to, role, issuer, ...lifetime, ...await this.#job.step() });
  }

  /** The device's clock may be wrong by hours. An invitation that nobody gets tells the cluster's. */
  async #clusterTime(): Promise<number> {
    const began = performance.now();
    const probe = await this.#job.store.grants.invite(this.#plan.from, { role: "viewer", expiresIn: "1s", ...await this.#job.step() });
    await this.#revoke(probe);
    return probe.created.getTime() + performance.now() - began;
  }

  /** Whether an interrupted rename has made one. */
  #hasSuccessor(grant: Grant): boolean {
    const [target, terms] = [this.#targetOf(grant), termsOf(grant)];
    return this.#atTarget.some((other) => other.path === target && termsOf(other) === terms && endOf(other) >= endOf(grant) - 2 * EXPIRY_MARGIN_MS);
  }

  #targetOf({ path }: Grant): string {
    return this.#plan.to + path.slice(this.#plan.from.length);
  }

  async #atSource(): Promise<Grant[]> {
    return await tolerating(NO_SHARING, this.#job.store.grants.list(this.#plan.from, await this.#job.step())) ?? [];
  }

  async #revoke({ id }: Grant): Promise<boolean> {
    return this.#job.store.grants.revoke(id, await this.#job.step());
  }
}

function termsOf({ to, issuer, role, creator, pinnedHash }: Grant): string {
  return JSON.stringify([to, issuer, role, creator, pinnedHash]);
}

function endOf({ expires }: Grant): number {
  return expires?.getTime() ?? Infinity;
}
