/** The kind of a file, which decides its icon and its preview. */

import type { ObjectInfo } from "holdfast";
import { File, FileArchive, FileImage, FileMusic, FilePlay, FileSpreadsheet, FileText, type LucideIcon, type LucideProps, Presentation } from "lucide-react";

export type Kind = "picture" | "pdf" | "text" | "video" | "audio" | "document" | "spreadsheet" | "slides" | "archive" | "other";

/** The type that nodes give a file that came without one. */
const UNKNOWN_TYPE = "application/octet-stream";

/** Browsers take a file's type from the operating system, and Windows often knows none of these. */
const TYPES_BY_EXTENSION = new Map([
  ["heic", "image/heic"],
  ["heif", "image/heif"],
  ["md", "text/markdown"],
  ["pdf", "application/pdf"],
]);

/** The first match decides. */
const KINDS_BY_TYPE: readonly { readonly pattern: RegExp; readonly kind: Kind }[] = [
  { pattern: /^image\//, kind: "picture" },
  { pattern: /^video\//, kind: "video" },
  { pattern: /^audio\//, kind: "audio" },
  { pattern: /^application\/pdf\b/, kind: "pdf" },
  { pattern: /^text\/|^application\/(json|xml)\b/, kind: "text" },
  { pattern: /spreadsheet|ms-excel/, kind: "spreadsheet" },
  { pattern: /presentation|ms-powerpoint/, kind: "slides" },
  { pattern: /wordprocessing|msword|opendocument\.text/, kind: "document" },
  { pattern: /zip|x-tar|compressed/, kind: "archive" },
];

const ICONS: Record<Kind, LucideIcon> = {
  picture: FileImage,
  pdf: FileText,
  text: FileText,
  video: FilePlay,
  audio: FileMusic,
  document: FileText,
  spreadsheet: FileSpreadsheet,
  slides: Presentation,
  archive: FileArchive,
  other: File,
};

/** The declared type, or else the one that the name's extension stands for. */
export function contentTypeOf(name: string, declared: string): string {
  if (declared !== "" && declared !== UNKNOWN_TYPE) return declared;
  return TYPES_BY_EXTENSION.get(extensionOf(name)) ?? UNKNOWN_TYPE;
}

/** The extension in lower case and without its dot, or an empty string. */
export function extensionOf(name: string): string {
  return /[^/]\.(\w{1,5})$/.exec(name)?.[1]?.toLowerCase() ?? "";
}

export function kindOf({ key, contentType }: ObjectInfo): Kind {
  const type = contentTypeOf(key, contentType);
  return KINDS_BY_TYPE.find(({ pattern }) => pattern.test(type))?.kind ?? "other";
}

export function KindIcon({ file, ...rest }: { file: ObjectInfo } & LucideProps) {
  const kind = kindOf(file);
  const Icon = ICONS[kind];
  return <Icon data-kind={kind} strokeWidth={1.5} {...rest} />;
}
