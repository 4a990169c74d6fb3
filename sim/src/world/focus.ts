/** What a store world may be about. Default: a bit of everything. */
export const FOCUSES = ["splits", "oldDisks", "copiedDisks", "emptyPd", "learners", "twoClusters", "merges"] as const;

/** One of {@link FOCUSES}. */
export type Focus = (typeof FOCUSES)[number];
