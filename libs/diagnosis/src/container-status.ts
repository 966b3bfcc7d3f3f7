/** Interprets the reasons and messages in a container's status. */

const PULL_FAILURES = new Set(["ErrImagePull", "ImagePullBackOff", "ErrImageNeverPull", "InvalidImageName"]);

/** Whether a container waits because its image is not on the node and cannot be pulled. */
export function isPullFailure(reason: string | undefined): boolean {
  return PULL_FAILURES.has(reason ?? "");
}

/** Removes the prefix that containerd and runc add to a start error. */
export function withoutRuntimePrefix(message: string): string {
  return message.replace(/^failed to create containerd task: .*container process: /, "");
}
