/** The features that a store simulation can concentrate on. Default: all of them. */
export const FOCUSES = ["splits", "oldDisks", "copiedDisks", "emptyPd", "learners", "twoClusters", "merges"] as const;

/** One of {@link FOCUSES}. */
export type Focus = (typeof FOCUSES)[number];
