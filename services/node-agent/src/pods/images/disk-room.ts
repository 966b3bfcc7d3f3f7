import { TriremeError } from "@trireme/base";
import { diskCommand } from "@trireme/contracts";
import type { Disk, Purpose } from "../../model/room.ts";

export type ImagePurpose = Extract<Purpose, "image" | "pod">;

/** Keeps images out of the disk space that volumes need. Both methods throw Forbidden if `bytes` do not fit. */
export interface DiskRoom {
  makeRoom(bytes: number, purpose?: ImagePurpose): Promise<void>;
  /** Deletes nothing. */
  checkRoom(bytes: number): Promise<void>;
}

export function noRoomForImage(node: string, bytes: number, { free, reserve }: Disk): TriremeError {
  const reason = `it needs ${mebibytes(bytes)}, ${mebibytes(free)} are free, and ${mebibytes(reserve)} are reserved`;
  return new TriremeError("Forbidden", `the image does not fit on the disk of node "${node}": ${reason}`, {
    fix: `free space on that node, or remove images with \`tri image rm\`; \`${diskCommand(node)}\` shows what fills it`,
  });
}

const mebibytes = (bytes: number): string => `${Math.ceil(bytes / 2 ** 20)} MiB`;
