package io.rheakv.junit;

import java.lang.annotation.Documented;
import java.lang.annotation.ElementType;
import java.lang.annotation.Inherited;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.lang.annotation.Target;
import org.junit.jupiter.api.extension.ExtendWith;
import org.springframework.test.annotation.DirtiesContext;

/**
 * Runs {@code rhea --ephemeral}, from the {@code PATH}, for one test class and its nested classes.
 * Their methods can take a {@link io.rheakv.client.RheaClient} or an {@link EphemeralCluster}.
 *
 * <p>With {@code @SpringBootTest}, the application connects to that cluster, and is closed before
 * the cluster stops.
 */
@Documented
@Inherited
@Retention(RetentionPolicy.RUNTIME)
@Target(ElementType.TYPE)
@ExtendWith(RheaExtension.class)
@DirtiesContext // The JVM ignores an annotation whose class is absent.
public @interface EphemeralRhea {
    /**
     * Files and folders with the team's RheaUsers and RheaData, relative to the working directory.
     * Without any, the cluster has no TLS and no users.
     */
    String[] value() default {};

    /** The RheaUser to act as, if the files have several. */
    String user() default "";

    /** The namespace of the objects that name none. */
    String namespace() default "";
}
