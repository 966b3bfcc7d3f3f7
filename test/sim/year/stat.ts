/** Replaces `stat` for the owner of the disk. All folders of a machine are on one file system. */
export const stat = async (): Promise<{ dev: number }> => ({ dev: 1 });
