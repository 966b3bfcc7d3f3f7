/** Files that programs do not read at run time: documentation, and configuration for installers and init systems. */
const NOT_IN_IMAGES = [
  "usr/share/doc/*",
  "usr/share/doc-base/*",
  "usr/share/man/*",
  "usr/share/info/*",
  "usr/share/locale/*",
  "usr/share/lintian/*",
  "usr/share/bug/*",
  "usr/share/bash-completion/*",
  "usr/share/apport/*",
  "usr/share/gdb/*",
  "usr/share/menu/*",
  "usr/share/pixmaps/*",
  "usr/share/gcc/*",
  "usr/lib/systemd/*",
  "usr/lib/sysusers.d/*",
  "usr/lib/tmpfiles.d/*",
  "etc/init.d/*",
  "etc/logrotate.d/*",
  "etc/cron.*",
  "etc/default/*",
  "etc/ufw/*",
  "etc/apparmor.d/*",
  "var/*",
  "run/*",
] as const;

/** Directories that Debian has merged into /usr; older packages still use the old paths. */
const MERGED = /^(bin|sbin|lib|lib32|lib64)\//;

/** Returns the path after the /usr merge. */
export function mergedPath(path: string): string {
  return MERGED.test(path) ? `usr/${path}` : path;
}

/** Whether a package's file belongs in the image. `drop` lists extra exclusion patterns; `*` matches any text. */
export function isIncluded(path: string, drop: readonly string[] = []): boolean {
  return ![...NOT_IN_IMAGES, ...drop].some((pattern) => matches(pattern, path));
}

function matches(pattern: string, path: string): boolean {
  const parts = pattern.split("*").map((part) => part.replaceAll(/[.+?^${}()|[\]\\]/g, "\\$&"));
  return new RegExp(`^${parts.join(".*")}$`).test(path);
}
