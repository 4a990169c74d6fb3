package io.rheakv.spring;

import static org.assertj.core.api.Assertions.assertThat;

import io.rheakv.junit.EphemeralCluster;
import org.junit.jupiter.api.Nested;
import org.junit.jupiter.api.Test;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.test.context.SpringBootTest;
import org.springframework.context.annotation.Configuration;
import org.springframework.core.env.Environment;

/** Has no cluster of its own, and only JUnit knows the subclass in which its nested test runs. */
abstract class InheritedCases {
    @Configuration(proxyBeanMethods = false)
    static class Empty {}

    @Nested
    @SpringBootTest(classes = Empty.class)
    class WithSpring {
        @Test
        void hasTheTestsCluster(EphemeralCluster cluster, @Autowired Environment environment) {
            assertThat(environment.getProperty("rhea.client.endpoints")).isEqualTo(cluster.endpoint());
        }
    }
}
