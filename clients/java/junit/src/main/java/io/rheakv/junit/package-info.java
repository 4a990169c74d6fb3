/**
 * {@link io.rheakv.junit.EphemeralRhea} gives a JUnit test class its own cluster. Spring is
 * optional: only Spring itself loads the two classes that use it.
 */
@NullMarked
package io.rheakv.junit;

import org.jspecify.annotations.NullMarked;
