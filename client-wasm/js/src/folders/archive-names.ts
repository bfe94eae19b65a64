/** Turns keys into paths that stay inside the archive's folder and apart from each other, on Windows, macOS and Linux. */

/** File systems allow 255, which leaves room for a number and an extension. */
const STEM_BYTES_MAX = 220;
const UNSAFE = /[\p{Cc}\p{Bidi_Control}\\/:*?"<>|]|[. ]$/gu;
const WINDOWS_DEVICE = /^(con|prn|aux|nul|conin\$|conout\$|(com|lpt)[\d¹²³]) *(\.|$)/i;

export class ArchiveNames {
  /** Paths in the archive by the prefix that they stand for. Both end in a slash. */
  readonly #folders = new Map<string, string>();
  /** The paths in use, folded, each with the last number that was added to it. */
  readonly #taken = new Map<string, number>();

  /** `prefix` is empty or ends in a slash. */
  folder(prefix: string): string {
    let [from, path] = ["", ""];
    for (const segment of prefix.split("/").slice(0, -1)) {
      from += `${segment}/`;
      path = this.#folders.get(from) ?? `${this.#claim(path, segment)}/`;
      this.#folders.set(from, path);
    }
    return path;
  }

  file(key: string): string {
    const nameAt = key.lastIndexOf("/") + 1;
    return this.#claim(this.folder(key.slice(0, nameAt)), key.slice(nameAt));
  }

  #claim(parent: string, segment: string): string {
    const [stem, extension] = partsOf(safeName(segment));
    let path = parent + stem + extension;
    const wanted = folded(path);
    let number = this.#taken.get(wanted) ?? 1;
    while (this.#taken.has(folded(path))) path = `${parent}${stem} (${++number})${extension}`;
    this.#taken.set(folded(path), 1).set(wanted, number);
    return path;
  }
}

/** A file name that every file system accepts. */
export function safeName(segment: string): string {
  const [stem, extension] = partsOf(segment);
  const bytes = new Uint8Array(STEM_BYTES_MAX);
  const shortened = stem.slice(0, new TextEncoder().encodeInto(stem, bytes).read) + extension;
  const name = shortened.replace(UNSAFE, "_");
  return name === "" || WINDOWS_DEVICE.test(name) ? `_${name}` : name;
}

function partsOf(name: string): [stem: string, extension: string] {
  const dot = name.search(/\.\w{1,16}$/);
  return dot < 1 ? [name, ""] : [name.slice(0, dot), name.slice(dot)];
}

/** Most file systems ignore case, and those of macOS also composition. */
function folded(path: string): string {
  return path.normalize().toUpperCase();
}
