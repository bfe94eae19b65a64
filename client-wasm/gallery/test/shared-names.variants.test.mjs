// Node.js 20 needs a loader for TypeScript.
import "tsx";

await import("./shared-names.spec.js");
