import { roundTrip } from "../../round-trip.js";

export const dynamic = "force-dynamic";

export default async function ServerPage() {
  return <output>{await roundTrip(process.env.STORE_ENDPOINT ?? "")}</output>;
}
