import type { Busybox } from "./busybox.ts";
import { busyboxImage, helloImages } from "./hello.ts";
import type { Image } from "./image.ts";
import { pauseImage } from "./pause.ts";

/** Returns the images that every node needs. `busybox` must be built for `arch`, a value of `process.arch`. */
export function builtinImages(arch: string, busybox: Busybox): Image[] {
  return [pauseImage(arch), busyboxImage(busybox), ...helloImages(busybox)];
}
