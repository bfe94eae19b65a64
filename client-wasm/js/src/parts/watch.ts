/** The part for live listings. */

export { Watches } from "../watch.js";
