/** A file in a server's data directory until `tri restore` has finished. The cluster's state is not saved meanwhile. */
export const RESTORING_FILE = "restoring";

/**
 * The public half of the recovery key, so that each server can save the cluster's state. Its writers can obtain the
 * servers' keys, so it is a Secret like the join tokens, which give the same access.
 */
export const RECOVERY_SECRET = { namespace: "kube-system", name: "trireme-recovery" } as const;
