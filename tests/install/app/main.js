// The entry for Vite and webpack. Next.js uses app/.

import { roundTrip } from "./round-trip.js";

const result = await roundTrip(location.hash.slice(1)).catch(String);
document.querySelector("output")?.append(result);
