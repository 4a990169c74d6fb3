/** What this build can write and read, as one number. */

/**
 * The highest set of formats and commands that this build speaks: the only place that says so. What is written is ruled by the level in
 * force, the least that all stores and PD members of the cluster speak (docs/design/0001-formats.md, Feature level).
 *
 * 1: the first version. 2: an entry's commands are judged by their keys too when they are applied. 3: sessions expire, and
 * what an entry reads and leaves in them is bounded. 4: rows that expire, and the commands that came with them. 5: the
 * changelog that watches read, procedures, and learners that stay. 6: regions that merge.
 */
export const FEATURE_LEVEL = 6;
