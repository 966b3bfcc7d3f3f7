/** The field manager of an undo. It takes no ownership, so the managedFields that it sends are stored unchanged. */
export const UNDO_MANAGER = "tri-undo";
