/**
 * Rhea for Spring Boot: a client bean, configuration that follows a prefix, and locks for ShedLock.
 *
 * <p>Configuration is loaded in three steps. {@code ImportResolver} reserves each import's place
 * among the property sources, {@code ImportPostProcessor} fills them before any bean exists, and
 * {@code ImportFollower} hands each later change to {@code LiveConfiguration}.
 */
@NullMarked
package io.rheakv.spring;

import org.jspecify.annotations.NullMarked;
