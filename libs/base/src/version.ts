/** The version of Trireme. A test keeps it equal to that of package.json and CHANGELOG.md. */
export const VERSION = "0.2.0";
