import "./team.spec.ts";
