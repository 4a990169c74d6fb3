package io.rheakv.client;

import java.net.InetAddress;
import java.net.UnknownHostException;
import java.net.spi.InetAddressResolver;
import java.net.spi.InetAddressResolverProvider;
import java.util.concurrent.Semaphore;
import java.util.stream.Stream;

/** The resolver of the tests' JVM. A lookup of {@link #HOST} never ends, and ignores interrupts as a real one does. */
public final class HungDns extends InetAddressResolverProvider {
    static final String HOST = "hung.invalid";

    public HungDns() {}

    @Override
    public String name() {
        return HOST;
    }

    @Override
    public InetAddressResolver get(Configuration configuration) {
        return new InetAddressResolver() {
            @Override
            public Stream<InetAddress> lookupByName(String host, LookupPolicy policy) throws UnknownHostException {
                if (host.equals(HOST)) {
                    new Semaphore(0).acquireUninterruptibly();
                }
                return configuration.builtinResolver().lookupByName(host, policy);
            }

            @Override
            public String lookupByAddress(byte[] address) throws UnknownHostException {
                return configuration.builtinResolver().lookupByAddress(address);
            }
        };
    }
}
