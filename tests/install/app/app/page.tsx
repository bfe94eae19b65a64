"use client";

import { useEffect, useState } from "react";

import { roundTrip } from "../round-trip.js";

export default function ClientPage() {
  const [result, setResult] = useState("");
  useEffect(() => {
    roundTrip(location.hash.slice(1)).catch(String).then(setResult);
  }, []);
  return <output>{result}</output>;
}
