/** What the hooks keep for one user of one store. The next user gets another instance, so nothing needs to be wiped. */

import type { ListSource } from "./list-source.js";
import type { SharedSource } from "./source.js";
import { UploadList } from "./upload-list.js";

/** Sources without a subscriber are kept for a remount, until there are this many in all. */
const SOURCES_KEPT = 256;

export class UserData {
  readonly uploads: UploadList;
  /** The lists that are mounted now. */
  readonly lists = new Set<ListSource<unknown>>();
  readonly #sources = new Map<string, SharedSource<unknown>>();

  constructor(uploads = new UploadList()) {
    this.uploads = uploads;
  }

  /** The source of this name. `name` must begin with its kind, which stands for its type. */
  shared<Kind extends SharedSource<unknown>>(name: string, create: () => Kind): Kind {
    const known = this.#sources.get(name);
    if (known !== undefined) {
      return known as Kind;
    }
    for (const [other, source] of this.#sources) {
      if (this.#sources.size < SOURCES_KEPT) {
        break;
      }
      if (source.isIdle) {
        this.#sources.delete(other);
      }
    }
    const source = create();
    this.#sources.set(name, source);
    return source;
  }
}
