"use client";

import { Store } from "holdfast";
import { useListing } from "holdfast/react";

// The test writes this file from docs/react.md.
import { Photo } from "../photo";

const store = new Store({ endpoints: process.env.NEXT_PUBLIC_ENDPOINT ?? [], bucket: "site" });

export default function PrivatePage() {
  const { objects } = useListing(store, "cats/");
  return objects.map((object) => <Photo key={object.key} store={store} folder="cats/" object={object} />);
}
