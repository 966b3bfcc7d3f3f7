import type { Shell } from "../machines/shell.ts";
import type { Browser } from "./browser.ts";

/** Replaces every occurrence of a text in compose.yaml. */
export type Edit = readonly [from: string, to: string];

/** What the scenario needs to know about an application. Its files are in projects/NAME. */
export interface Application {
  /** The published port of its site. */
  readonly port: number;
  /** Whether Docker runs on a machine of the cluster, or on another that `tri` reaches through ssh. */
  readonly origin: "same machine" | "ssh";
  /** The service whose machine is rebooted, and later dies. */
  readonly dataService: string;
  /** The place of `read` that gets standbys, and so may lose nothing with a machine. */
  readonly replicated?: string;
  /** Changes the application's image. */
  readonly goodRelease: Edit;
  /** A plausible mistake on top of the good release, after which the site does not work. */
  readonly badRelease: Edit;
  /** Whether that release stays, because visitors get a new version after a task. The user then corrects it. */
  readonly needsCorrection?: boolean;
  /** Whether its services must start within the time for which visitors wait, and so fail no page. */
  readonly startsWithinWait?: boolean;
  /**
   * A service that gets a machine of its own before the drains. The manual advises that against a known defect: in one
   * drain, its pause and that of its callers add up.
   */
  readonly movesBeforeDrains?: string;
  /** Installs and starts it under Docker, as its makers describe. `shell` is in the project's folder. */
  install(shell: Shell, browser: Browser): Promise<void>;
  /** Starts a session. Throws if that fails. */
  logIn(browser: Browser): Promise<void>;
  /** Stores a unique word of letters and digits. Throws unless the application has acknowledged all of the write. */
  write(browser: Browser, word: string): Promise<void>;
  /** Returns a text for each place that `write` writes to, such as rows and files. Each must contain every word. */
  read(browser: Browser): Promise<Readonly<Record<string, string>>>;
}
