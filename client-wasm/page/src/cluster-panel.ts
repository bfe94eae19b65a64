/** The nodes, live: asked for every second, from whichever node answers. */

import type { ClusterStatus, NodeStatus, Store } from "holdfast";

import { byId, element } from "./elements.js";
import { drawRing } from "./ring.js";
import { isDenied, showSecured } from "./secured.js";
import { durationInWords, errorInWords, sizeInWords } from "./words.js";

const INTERVAL_MS = 1_000;
const TIMEOUT_MS = 3_000;

/** A node as the page shows it everywhere: a letter, and whether it is up. */
export interface NodeMark {
  readonly letter: string;
  readonly url: string;
  readonly up: boolean;
}

/** See the file's beginning. */
export class ClusterPanel {
  readonly #store: Store;
  readonly #onChange: () => void;
  readonly #marks = new Map<string, NodeMark>();
  #shown = "";
  #ring = "";

  constructor(store: Store, onChange: () => void) {
    this.#store = store;
    this.#onChange = onChange;
  }

  /** By node id. */
  mark(id: string): NodeMark | undefined {
    return this.#marks.get(id);
  }

  /** Polls until access is denied. */
  async run(): Promise<void> {
    for (;;) {
      const begun = performance.now();
      try {
        this.#show(await this.#store.cluster({ timeout: TIMEOUT_MS, places: true }));
      } catch (error) {
        if (isDenied(error)) {
          Object.assign(byId("summary"), { textContent: "Secured", className: "well" });
          return showSecured("status", "access-warning");
        }
        this.#showLost(error);
      }
      await new Promise((resolve) => setTimeout(resolve, Math.max(100, INTERVAL_MS - (performance.now() - begun))));
    }
  }

  #show(status: ClusterStatus): void {
    // One that was drained and then stopped is no trouble.
    const hasLeft = (node: NodeStatus): boolean => node.leaving === "drained" && node.replicaOf === 0 && !node.reachable;
    const nodes = status.nodes.filter((node) => node.registered || (node.member && !hasLeft(node)));
    nodes.sort((a, b) => a.url.localeCompare(b.url, "en", { numeric: true }) || a.id.localeCompare(b.id));
    const isUp = (node: NodeStatus): boolean => node.id === status.nodeId || node.reachable;
    const up = nodes.filter(isUp).length;
    const { degraded, unavailable } = status.partitions;
    this.#marks.clear();
    nodes.forEach((node, at) => this.#marks.set(node.id, { letter: letterOf(at), url: node.url, up: isUp(node) }));
    byId("summary").textContent = `${status.cluster}: ${up} of ${nodes.length} nodes up`;
    byId("summary").className = up === nodes.length ? "well" : unavailable > 0 ? "bad" : "hurt";
    const warning = status.accessWarning ?? "";
    // Screen readers announce an alert again whenever it is written.
    if (byId("access-warning").textContent !== warning) {
      Object.assign(byId("access-warning"), { textContent: warning, hidden: warning === "" });
    }
    const trouble = troubleInWords(nodes.length - up, degraded, unavailable, status.registryConnected);
    byId("trouble").textContent = trouble;
    byId("trouble").hidden = trouble === "";
    this.#showRing(status, nodes, isUp);
    byId("partitions").textContent = partitionsInWords(status);
    byId("foot").textContent = `Holdfast ${status.softwareVersion}, layout ${status.layoutVersion}`;
    const items = nodes.map((node, at) => nodeItem(node, letterOf(at), isUp(node)));
    if (items.length !== byId("nodes").children.length || items.some((item, at) => !item.isEqualNode(byId("nodes").children[at]!))) {
      byId("nodes").replaceChildren(...items);
    }
    const shown = JSON.stringify([...this.#marks, nodes.map((node) => [node.leads, node.replicaOf, node.zone, node.full])]);
    if (shown !== this.#shown) {
      this.#shown = shown;
      this.#onChange();
    }
  }

  #showRing(status: ClusterStatus, nodes: readonly NodeStatus[], isUp: (node: NodeStatus) => boolean): void {
    const tracks = nodes.map((node, at) => ({ letter: letterOf(at), up: isUp(node), at: status.nodes.indexOf(node) }));
    const canvas = byId("ring") as HTMLCanvasElement;
    canvas.hidden = tracks.length === 0 || status.places.length === 0;
    canvas.className = "";
    const ring = JSON.stringify([tracks, status.places, canvas.clientWidth]);
    if (!canvas.hidden && ring !== this.#ring) {
      this.#ring = ring;
      drawRing(canvas, tracks, status.places);
    }
  }

  #showLost(error: unknown): void {
    byId("summary").textContent = "No node answers";
    byId("summary").className = "bad";
    byId("trouble").textContent = errorInWords(error);
    byId("trouble").hidden = false;
    byId("partitions").textContent = "";
    // As it was when a node answered last.
    byId("ring").className = "lost";
    for (const [id, mark] of this.#marks) {
      this.#marks.set(id, { ...mark, up: false });
    }
    if (this.#shown !== "lost") {
      this.#shown = "lost";
      for (const item of byId("nodes").children) {
        item.classList.replace("up", "down");
        item.querySelector(".state")!.textContent = "not reached";
      }
      this.#onChange();
    }
  }
}

function letterOf(at: number): string {
  return at < 26 ? String.fromCharCode(65 + at) : String(at + 1);
}

function nodeItem(node: NodeStatus, letter: string, up: boolean): HTMLElement {
  const address = node.url.replace(/^https?:\/\//, "");
  const detail = up ? `leads ${node.leads} of ${node.replicaOf} partitions` : node.registered ? "not answering" : "gone";
  const zone = node.layoutZone ? `zone ${node.zone}, but ${node.layoutZone} in the layout` : node.zone && `zone ${node.zone}`;
  const space = node.report ? `holds ${sizeInWords(node.report.bytes)}, ${sizeInWords(node.report.freeBytes)} free` : "";
  return element("li", { className: !up ? "down" : node.full ? "up full" : "up", title: `Node ${node.id}` },
    element("span", { className: "letter", textContent: letter }),
    element("span", { className: "address", textContent: address }),
    element("span", { className: "state", textContent: up ? stateInWords(node) : "down" }),
    ...[zone, detail, space].map((textContent) => element("span", { className: "fine", textContent })));
}

/** Of a node that is up. */
function stateInWords(node: NodeStatus): string {
  if (node.leaving === "drained") {
    return node.replicaOf > 0 ? "draining" : "drained";
  }
  return node.full ? "disk full" : node.member ? "up" : "new";
}

/** How many are whole, how old the oldest look is that this rests on, and what moves. */
function partitionsInWords({ partitions: { total, whole, moving }, nodes, paused, movesLeftMs }: ClusterStatus): string {
  const ages = nodes.flatMap(({ replicaOf, report }) => (replicaOf > 0 && report ? [report.censusMsAgo ?? Infinity] : []));
  const age = Math.max(...ages);
  const census = Number.isFinite(age) ? `Copies were compared at most ${durationInWords(age)} ago.` : "Not all copies were compared yet.";
  const left = paused ? ", but that is paused" : movesLeftMs > 0 ? `: about ${durationInWords(movesLeftMs)} left` : "";
  return `${whole} of ${total} partitions are whole. ${census}${moving > 0 ? ` ${moving} move to other nodes${left}.` : ""}`;
}

function troubleInWords(down: number, degraded: number, unavailable: number, registry: boolean): string {
  if (unavailable > 0) {
    return "So many nodes are down that some files cannot be read or changed until one is back.";
  }
  if (down > 0) {
    return `${down === 1 ? "A node is" : `${down} nodes are`} down. Every file can still be read and changed: the others take over.`;
  }
  if (degraded > 0) {
    return "Some copies are missing, or still being made. Every file can be read and changed.";
  }
  return registry ? "" : "The registry does not answer. The nodes go on with what they know.";
}
