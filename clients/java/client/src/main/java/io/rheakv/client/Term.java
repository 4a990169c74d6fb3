package io.rheakv.client;

/**
 * The work of an election's leader.
 *
 * @param <E> the checked exception that it may throw
 */
@FunctionalInterface
public interface Term<E extends Exception> {
    /** Runs while the leadership lasts. Its thread is interrupted if that is lost. */
    void run(Lock leadership) throws E;
}
