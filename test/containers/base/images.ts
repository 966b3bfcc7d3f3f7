import { INSTALLERS, programLayers } from "../../../deploy/images/hosts/images.ts";
import type { ImageRecipe } from "../../../deploy/images/recipe.ts";

/** Replaces the base image of the driver docker, which is in a registry. */
export const BASE_IMAGE = "trireme.local/test-base:1";

/** Reports every package as installed, so that the driver's build does not run apt. restic and rclone are missing. */
const DPKG = "#!/bin/sh\necho 'Status: install ok installed'\n";

export const images: readonly ImageRecipe[] = [
  {
    name: BASE_IMAGE,
    layers: [
      ...programLayers,
      {
        from: "debian",
        packages: ["bash", "ca-certificates", "coreutils", "dash", "e2fsprogs", "perl-base", "rsync", "slirp4netns"],
        without: INSTALLERS,
      },
      { from: "files", texts: { "usr/bin/dpkg": DPKG }, executable: ["usr/bin/dpkg"] },
    ],
    config: { entrypoint: [] },
  },
];
