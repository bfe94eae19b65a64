import "./content.spec.ts";
