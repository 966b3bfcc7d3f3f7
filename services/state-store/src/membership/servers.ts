import { type Command, type MvccStore, rangeOp } from "@trireme/mvcc";
import { hostRecordName } from "@trireme/pki";
import type { Cluster } from "../peers/cluster.ts";

/** The keys of the records that the API writes when a machine joins, and deletes when it is removed. */
const RECORDS = `/registry/core/configmaps/kube-system/${hostRecordName("")}`;

/**
 * Whether the certificates of the server `name` count: it is a member, or has joined and is about to add its member.
 * Without any record, as in a new cluster or a store without an API, all certificates count.
 */
export function isServer(store: MvccStore, cluster: Cluster, name: string): boolean {
  if (name === cluster.name || cluster.members().some((member) => member.name === name)) return true;
  const count = (key: string, rangeEnd: string): number =>
    store.range(rangeOp(key, rangeEnd, { countOnly: true })).count;
  return count(RECORDS + name, "") > 0 || count(RECORDS, `${RECORDS}~`) === 0;
}

/** Whether a command may delete the record of a machine. The API deletes objects in transactions. */
export function deletesRecord(command: Command | undefined): boolean {
  return (
    command?.type === "txn" && command.success.some((op) => op.type === "deleteRange" && op.key.startsWith(RECORDS))
  );
}
