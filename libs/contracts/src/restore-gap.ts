/** Restoring the cluster's state raises the revision by this much. */
const RESTORE_REVISION_BUMP = 1_000_000_000;

/** Whether the cluster's state was restored from a backup between two revisions. */
export const isRestoredBetween = (earlier: number, later: number): boolean => later - earlier >= RESTORE_REVISION_BUMP;
