import "./changes.spec.ts";
