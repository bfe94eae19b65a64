import "./oidc.spec.ts";
