import "./local.spec.ts";
