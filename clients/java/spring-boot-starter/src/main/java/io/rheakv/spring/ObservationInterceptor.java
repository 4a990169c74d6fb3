package io.rheakv.spring;

import io.micrometer.observation.Observation;
import io.micrometer.observation.ObservationRegistry;
import io.micrometer.observation.transport.Kind;
import io.micrometer.observation.transport.SenderContext;
import io.rheakv.client.Interceptor;
import io.rheakv.client.RheaException;
import java.util.HashMap;
import java.util.Map;
import org.jspecify.annotations.Nullable;

/** Makes each request an observation, whose trace reaches the stores. Keys are left out, as they can be personal. */
final class ObservationInterceptor implements Interceptor {
    private final ObservationRegistry registry;

    ObservationInterceptor(ObservationRegistry registry) {
        this.registry = registry;
    }

    @Override
    public Span begin(Call call) {
        var headers = new HashMap<String, String>();
        var sender = new SenderContext<Map<String, String>>((_, name, value) -> headers.put(name, value), Kind.CLIENT);
        sender.setCarrier(headers);
        sender.setRemoteServiceName("rhea");
        Observation observation = Observation.createNotStarted("rhea.client.requests", () -> sender, registry)
                .contextualName("rhea " + call.operation())
                .lowCardinalityKeyValue("operation", call.operation())
                .start();
        return new Span() {
            @Override
            public @Nullable String traceparent() {
                return headers.get("traceparent");
            }

            @Override
            public void end(@Nullable RheaException failure) {
                if (failure != null) {
                    observation.error(failure);
                }
                observation
                        .lowCardinalityKeyValue("code", failure == null ? "OK" : failure.code())
                        .stop();
            }
        };
    }
}
