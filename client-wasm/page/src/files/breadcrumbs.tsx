import { ChevronRight } from "lucide-react";
import { hrefOf } from "../shell/route.js";

export function Breadcrumbs({ bucket, prefix }: { bucket: string; prefix: string }) {
  const crumbs = [
    { name: "Buckets", href: hrefOf("files") },
    { name: bucket, href: hrefOf("files", bucket) },
    ...Array.from(prefix.matchAll(/[^/]*\/|[^/]+/g), ({ 0: part, index }) => ({
      name: part.endsWith("/") ? part.slice(0, -1) || "/" : `${part}…`,
      href: hrefOf("files", bucket, prefix.slice(0, index + part.length)),
    })),
  ];
  return (
    <nav className="breadcrumbs row wrap" aria-label="Breadcrumbs">
      {crumbs.slice(0, -1).map(({ name, href }) => (
        <span key={href} className="row">
          <a href={href}>{name}</a>
          <ChevronRight />
        </span>
      ))}
      <h1>{crumbs.at(-1)?.name}</h1>
    </nav>
  );
}
