export const OPEN_CLUSTER =
  "This cluster has no authentication. Anyone who can reach it can read every file, so a link cannot expire or be revoked.";
