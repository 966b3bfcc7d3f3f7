/** Exit code used by a store that has been removed from the cluster. The supervisor must not restart it. */
export const EXIT_REMOVED = 3;
