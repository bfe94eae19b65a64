import "./slow-link.spec.ts";
