import "./trash.spec.ts";
