/** The runtime handler of pods with a user namespace. It exists only with containerd 2. */
export const USERNS_HANDLER = "runc-userns";

/** The open path of the bundles of such pods. All nodes of a machine share it, and it has only an empty folder. */
export const USERNS_BUNDLE = "/run/trireme-bundle";

export const usernsRuntimeOf = (dir: string): string => `${dir}/containerd/${USERNS_HANDLER}`;

/**
 * The program of that handler. runc enters a container's root file system as the mapped user, to which the data
 * directory is closed. So it gets the bundle at an open path, in a mount namespace of its own. `runc exec` needs that
 * path to exist on the node too. A container that copies its image has the root of its sandbox, and gets all bundles.
 */
export const USERNS_SCRIPT = `#!/bin/sh -e
open=${USERNS_BUNDLE} bundle= previous=
for arg; do
  if [ "$previous" = --bundle ]; then
    bundle=$arg arg=$open
    if grep -qF '"path":"../' "$bundle/config.json"; then arg=$open/\${bundle##*/} bundle=\${bundle%/*}; fi
  fi
  previous=$arg
  shift
  set -- "$@" "$arg"
done
[ -n "$bundle" ] || exec runc "$@"
mkdir -p $open/rootfs
exec unshare --mount --propagation slave sh -ec 'mount --rbind "$0" "$1"; shift; exec runc "$@"' "$bundle" $open "$@"
`;
