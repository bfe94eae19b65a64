import "./listing.spec.ts";
