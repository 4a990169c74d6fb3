package io.rheakv.client;

import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertThrows;

import java.io.IOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.time.Duration;
import java.util.Map;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.ForkJoinPool;
import java.util.concurrent.Semaphore;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

@Timeout(value = 20, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class ExchangeTest {
    private static RheaClient.Builder at(String host) {
        return RheaClient.builder().environment(Map.of()).endpoints("http://" + host);
    }

    @Test
    void aCallEndsAtItsTimeoutWhileDnsHangs() {
        try (var kv = at(HungDns.HOST).timeout(Duration.ofMillis(50)).build()) {
            assertThrows(UnavailableException.class, () -> kv.get("k"));
            assertThrows(UnavailableException.class, () -> kv.put("k", ""));
            assertThrows(UnavailableException.class, () -> kv.watch(Range.prefix("k")));
        }
    }

    @Test
    void aBrokenConnectionIsNoticedWhileTheCommonPoolIsBusy() throws Exception {
        int threads = ForkJoinPool.getCommonPoolParallelism();
        var busy = new CountDownLatch(threads);
        var done = new Semaphore(0);
        for (int i = 0; i < threads; i++) {
            ForkJoinPool.commonPool().execute(() -> {
                busy.countDown();
                done.acquireUninterruptibly();
            });
        }
        try (var server = new ServerSocket(0, 1, InetAddress.ofLiteral("127.0.0.1"))) {
            busy.await();
            var settings = Settings.of(at("127.0.0.1:" + server.getLocalPort()));
            var gateways = new Gateways(settings, null);
            Background.run(() -> hangUp(server));
            Request request = Request.forKey(Route.PUT, "k");
            request.body = new byte[1];
            Outcome outcome = gateways.attemptAlone(request, Deadline.after(10 * Durations.SECOND));
            gateways.close();
            assertInstanceOf(IOException.class, assertInstanceOf(Failure.class, outcome).cause);
        } finally {
            done.release(threads);
        }
    }

    private static void hangUp(ServerSocket server) {
        try (var connection = server.accept()) {
            var _ = connection.getInputStream().read();
        } catch (IOException e) {
            throw new AssertionError(e);
        }
    }
}
