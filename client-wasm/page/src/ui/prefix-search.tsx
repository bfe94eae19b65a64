import { Search } from "lucide-react";
import { useState } from "react";
import { Button, Field, Form } from "./controls.js";

/** Narrows a table to a key prefix. It searches on submit, because a search costs the nodes a scan. */
export function PrefixSearch({ initial = "", onSearch }: { initial?: string; onSearch(prefix: string): void }) {
  const [typed, setTyped] = useState(initial);
  return (
    <Form className="row prefix-search" onSubmit={() => onSearch(typed)}>
      <Field label="Prefix" placeholder="All prefixes" value={typed} onValue={setTyped} />
      <Button type="submit" icon={Search}>
        Find
      </Button>
    </Form>
  );
}
