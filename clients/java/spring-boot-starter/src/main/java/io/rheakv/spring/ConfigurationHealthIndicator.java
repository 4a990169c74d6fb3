package io.rheakv.spring;

import org.springframework.boot.health.contributor.Health;
import org.springframework.boot.health.contributor.HealthIndicator;
import org.springframework.boot.health.contributor.Status;

/** Reports whether the imported configuration is current. It makes no call. */
final class ConfigurationHealthIndicator implements HealthIndicator {
    /** Not DOWN: one outage or bad change would fail the probes of all pods, which could then not start again. */
    private static final Status STALE = new Status("STALE");

    private final ImportFollower follower;

    ConfigurationHealthIndicator(ImportFollower follower) {
        this.follower = follower;
    }

    @Override
    public Health health() {
        return follower.whyStale()
                .map(reason -> Health.status(STALE).withDetail("reason", reason))
                .orElseGet(follower.imports().isEmpty() ? Health::unknown : Health::up)
                .withDetail(
                        "imports",
                        follower.imports().stream().map(Import::toString).toList())
                .build();
    }
}
