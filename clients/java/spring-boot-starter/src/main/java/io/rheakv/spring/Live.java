package io.rheakv.spring;

/**
 * The current value of a {@code @ConfigurationProperties} record. Inject it as {@code
 * Live<Prices>}, in any bean.
 *
 * @param <T> a record, or another class that is bound through its constructor
 */
@FunctionalInterface
public interface Live<T> {
    /**
     * Returns the properties as they were at one instant, without blocking. Call it once for each
     * unit of work, because two calls can have a change between them.
     */
    T get();
}
