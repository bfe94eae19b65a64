/** The start view for data keys and users, who may not list buckets. */

import { useState } from "react";
import { savedLocation } from "../session/storage.js";
import { navigate, type View } from "../shell/route.js";
import { Button, Field, Form } from "../ui/controls.js";
import { PageHeader } from "../ui/layout.js";

export function OpenLocation({ view }: { view: View }) {
  const [lastBucket = "", ...lastPath] = (savedLocation.read() ?? "").split("/");
  const [bucket, setBucket] = useState(lastBucket);
  const [prefix, setPrefix] = useState(lastPath.join("/"));
  const open = () => {
    savedLocation.write(`${bucket.trim()}/${prefix}`);
    navigate(view, bucket.trim(), prefix);
  };
  return (
    <>
      <PageHeader
        title="Open a bucket"
        subtitle="Only administrators can list buckets. Enter a location that your token covers."
      />
      <Form className="card stack narrow" onSubmit={open}>
        <Field label="Bucket" required autoFocus value={bucket} onValue={setBucket} />
        <Field
          label="Prefix"
          value={prefix}
          onValue={setPrefix}
          hint="Such as users/ann/, with the final slash. Leave empty for the whole bucket."
        />
        <Button type="submit" tone="primary">
          Open
        </Button>
      </Form>
    </>
  );
}
