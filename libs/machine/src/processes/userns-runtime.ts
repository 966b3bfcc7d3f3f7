import { chmodSync } from "node:fs";
import { writeChanged } from "@trireme/pki";

/** The runtime handler of pods with a user namespace. It exists only with containerd 2. */
export const USERNS_HANDLER = "runc-userns";

export const usernsRuntimeOf = (dir: string): string => `${dir}/containerd/${USERNS_HANDLER}`;

/**
 * runc enters a container's root file system as the mapped user, to which the data directory is closed. So it gets the
 * bundle at an open path, in a mount namespace of its own. `runc exec` needs that path to exist on the node too.
 */
const SCRIPT = `#!/bin/sh -e
open=/run/trireme-bundle bundle= previous=
for arg; do
  if [ "$previous" = --bundle ]; then bundle=$arg arg=$open; fi
  previous=$arg
  shift
  set -- "$@" "$arg"
done
[ -n "$bundle" ] || exec runc "$@"
mkdir -p $open/rootfs
exec unshare --mount --propagation slave sh -ec 'mount --rbind "$0" "$1"; shift; exec runc "$@"' "$bundle" $open "$@"
`;

/** Writes the program that containerd runs for {@link USERNS_HANDLER} in place of runc. */
export function writeUsernsRuntime(dir: string): void {
  writeChanged(usernsRuntimeOf(dir), SCRIPT);
  chmodSync(usernsRuntimeOf(dir), 0o700);
}
