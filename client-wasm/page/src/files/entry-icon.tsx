import { File, FileText, Film, Folder, Image, Music } from "lucide-react";
import { type Entry, kindOf } from "./entry.js";

const ICONS = { folder: Folder, image: Image, video: Film, audio: Music, text: FileText, other: File };

export function EntryIcon({ entry }: { entry: Entry }) {
  const kind = kindOf(entry);
  const Icon = ICONS[kind];
  return <Icon className={kind} />;
}
