/** Annotation on a volume: its last restore, import or move. A write that advances it may change the volume's node. */
export const VOLUME_REPLACEMENT = "trireme.dev/replacement";
