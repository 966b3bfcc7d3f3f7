import type { ImageConfig } from "./image.ts";

/**
 * Describes an image. A folder of manifests may contain a file `images.ts` that exports `images: ImageRecipe[]`;
 * `tri up -f FOLDER --run-images-ts` builds them and loads them onto the nodes. Source paths are relative to that
 * folder; paths in images have no leading slash.
 */
export interface ImageRecipe {
  /** Repository and tag, e.g. `trireme.local/blog-backend:1`. */
  readonly name: string;
  /** Base layer first. Identical layers are shared between images, on disk and on the nodes. */
  readonly layers: readonly LayerRecipe[];
  readonly config: ImageConfig;
}

export type LayerRecipe = DebianLayer | NodeLayer | BundleLayer | FilesLayer;

/**
 * A layer of Debian packages and their dependencies, excluding any already in lower layers. Packages are only unpacked,
 * so maintainer scripts do not run. Documentation, translations and service files are omitted.
 */
export interface DebianLayer {
  readonly from: "debian";
  readonly packages: readonly string[];
  /** Dependencies to exclude, along with any packages that only they depend on. */
  readonly without?: readonly string[];
  /** Files to exclude from the layer. Patterns may use `*` as a wildcard. */
  readonly drop?: readonly string[];
}

/**
 * The Node.js that runs the build, as `/usr/local/bin/node`. Debian's own is several major versions older. A lower layer
 * must have its libraries, which are those of the packages libatomic1 and libstdc++6.
 */
export interface NodeLayer {
  readonly from: "node";
}

/** A TypeScript program and its npm packages, bundled into one file for the Node.js of a {@link NodeLayer}. */
export interface BundleLayer {
  readonly from: "bundle";
  readonly entry: string;
  readonly to: string;
}

/** A layer built from explicitly listed files, directories and symlinks. */
export interface FilesLayer {
  readonly from: "files";
  /** Maps a path in the image to the source file or directory to copy there. */
  readonly copy?: Readonly<Record<string, string>>;
  /** Maps a path in the image to its symlink target. */
  readonly links?: Readonly<Record<string, string>>;
  readonly folders?: Readonly<Record<string, number>>;
  /** Maps a path in the image to literal file contents. */
  readonly texts?: Readonly<Record<string, string>>;
  /** Paths of executable files in the image. */
  readonly executable?: readonly string[];
}
