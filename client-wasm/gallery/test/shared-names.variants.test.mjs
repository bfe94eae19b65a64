import "./shared-names.spec.ts";
