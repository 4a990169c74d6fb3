package io.rheakv.spring;

import io.rheakv.junit.EphemeralRhea;
import java.time.Duration;
import org.awaitility.Awaitility;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Nested;
import org.junit.jupiter.api.Timeout;

/** Runs all cases on one cluster. Needs {@code rhea} on the PATH. */
@EphemeralRhea(value = "src/test/resources/team.yaml", user = "app")
@Timeout(180)
class StarterIT {
    @BeforeAll
    static void allowForABusyMachine() {
        Awaitility.setDefaultTimeout(Duration.ofMinutes(1));
    }

    @Nested
    class Configuration extends ConfigurationCases {}

    @Nested
    class Locks extends LockCases {}

    @Nested
    class Inherited extends InheritedCases {}
}
