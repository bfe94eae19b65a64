/** The entry `holdfast/admin`: access keys, webhooks and cluster operations. It loads neither the main entry nor the wasm core. */

export { Admin } from "./admin/admin.js";
export { AdminError } from "./admin/error.js";
export type * from "./admin/hook-event.js";
export type * from "./admin/hook-types.js";
export { histogramQuantile, parseMetrics, type Sample } from "./admin/metrics.js";
export type * from "./admin/types.js";
export { type Usage, type UsageOptions, type UsageReport, usage } from "./admin/usage.js";
