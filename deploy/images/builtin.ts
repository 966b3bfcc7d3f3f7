import type { Busybox } from "./busybox.ts";
import { busyboxImage, helloImages } from "./hello.ts";
import type { Image } from "./image.ts";
import { pauseImage } from "./pause.ts";

/** Returns the images that every node needs. `busybox` must be built for `arch`, a value of `process.arch`. */
export async function builtinImages(arch: string, busybox: Busybox): Promise<Image[]> {
  return [await pauseImage(arch), await busyboxImage(busybox), ...(await helloImages(busybox))];
}
