/** Lists, replays and discards one hook's deliveries, a page at a time. */

import { Hooks } from "../generated/holdfast/v1/hooks_pb.js";
import { list, text } from "./arguments.js";
import type { Connection } from "./connection.js";
import { AdminError } from "./error.js";
import { deliveryOf } from "./hook-replies.js";
import type { Delivery, DeliveryChangeOptions, DeliverySelection, DeliveryState } from "./hook-types.js";

/** The limit of DeliveriesRequest. */
const IDS_MAX = 100;

export class DeliveryQueue {
  readonly #connection: Connection;
  readonly #name: string;
  readonly #options: DeliveryChangeOptions;

  constructor(connection: Connection, name: string, options: DeliveryChangeOptions = {}) {
    this.#connection = connection;
    this.#name = text(name, "the hook's name");
    this.#options = options;
  }

  async *list(state: DeliveryState): AsyncGenerator<Delivery> {
    for await (const page of this.#pages(state)) yield* page;
  }

  async change(method: "replay" | "discard", selection: DeliverySelection): Promise<number> {
    let count = 0;
    for await (const ids of this.#batches(selection)) {
      const reply = await this.#connection.call("change", Hooks.method[method], { name: this.#name, ids }, this.#options);
      count += reply.count;
      this.#options.onProgress?.({ count });
    }
    return count;
  }

  async *#batches(selection: DeliverySelection): AsyncGenerator<string[]> {
    if (typeof selection === "string") {
      for await (const page of this.#pages(selection)) if (page.length > 0) yield page.map(({ id }) => id);
    } else {
      const ids = [...new Set(list(selection, "the ids"))];
      for (let at = 0; at < ids.length; at += IDS_MAX) yield ids.slice(at, at + IDS_MAX);
    }
  }

  async *#pages(state: DeliveryState): AsyncGenerator<Delivery[]> {
    // A single id in place of an array must not select all pending deliveries.
    if (state !== "pending" && state !== "failed")
      throw new AdminError("invalid", 'the state must be "pending" or "failed"; ids go in an array');
    let pageToken = "";
    do {
      const request = { name: this.#name, failed: state === "failed", pageToken };
      const page = await this.#connection.call("read", Hooks.method.listDeliveries, request, this.#options);
      yield page.deliveries.map(deliveryOf);
      pageToken = page.nextPageToken;
    } while (pageToken !== "");
  }
}
