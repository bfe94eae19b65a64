/** The disks of the machine that answers, and the members of the etcd that Holdfast runs. */

import type { MachineStatus } from "holdfast/admin";
import { Table } from "../ui/layout.js";
import { Badge, Expiry } from "../ui/states.js";

export function Machine({ disks, etcdMembers, etcdCertificateExpires, address = "this machine" }: MachineStatus & { address: string | undefined }) {
  return (
    <>
      {disks.length > 0 && (
        <Table
          label="Disks"
          rows={disks}
          keyOf={({ folder }) => folder}
          columns={{
            disk: ({ folder }) => (
              <>
                <strong>{folder}</strong>
                <small>on {address}</small>
              </>
            ),
            status: ({ fault }) => (
              <>
                {fault ? <Badge tone="bad">Not in use</Badge> : <Badge tone="good">In use</Badge>}
                <small>{fault}</small>
              </>
            ),
          }}
        />
      )}
      {etcdMembers.length > 0 && (
        <Table
          label="Members of etcd"
          rows={etcdMembers}
          keyOf={({ url }) => url}
          columns={{
            "etcd member": ({ url }) => <strong>{url}</strong>,
            "etcd status": ({ healthy }) => (healthy ? <Badge tone="good">Healthy</Badge> : <Badge tone="bad">Down</Badge>),
            "certificate expires": ({ certificateExpires }) => (certificateExpires ? <Expiry date={certificateExpires} /> : "–"),
          }}
        />
      )}
      {etcdCertificateExpires && (
        <p className="muted">
          Expiry of the etcd certificate on {address}: <Expiry date={etcdCertificateExpires} />
        </p>
      )}
    </>
  );
}
