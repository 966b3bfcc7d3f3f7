/** Starts Trireme for a test: a cluster in a container, or a control plane without root. */
export {};
