package io.rheakv.spring;

import java.io.IOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.net.URI;
import java.util.Queue;
import java.util.concurrent.ConcurrentLinkedQueue;

/** Forwards connections to a gateway, except during an outage, in which it starts. */
final class Relay implements AutoCloseable {
    private final URI gateway;
    private final ServerSocket server;
    private final Queue<Socket> sockets = new ConcurrentLinkedQueue<>();
    private boolean isUp;
    private volatile boolean losesResponses;

    Relay(String url) throws IOException {
        gateway = URI.create(url);
        server = new ServerSocket(0, 0, InetAddress.getByName(gateway.getHost()));
        untilClosed(() -> {
            while (true) {
                forward(server.accept());
            }
        });
    }

    String url() {
        return "https://" + gateway.getHost() + ":" + server.getLocalPort();
    }

    private synchronized void forward(Socket caller) throws IOException {
        if (!isUp) {
            caller.close();
            return;
        }
        var target = new Socket(InetAddress.getByName(gateway.getHost()), gateway.getPort());
        sockets.add(caller);
        sockets.add(target);
        untilClosed(() -> caller.getInputStream().transferTo(target.getOutputStream()));
        untilClosed(() -> {
            var bytes = new byte[8192];
            for (int length; (length = target.getInputStream().read(bytes)) >= 0; ) {
                caller.getOutputStream().write(bytes, 0, losesResponses ? 0 : length);
            }
        });
    }

    /** Until the next {@link #setUp}. */
    void loseResponses() {
        losesResponses = true;
    }

    synchronized void setUp(boolean up) throws IOException {
        isUp = up;
        while (!sockets.isEmpty()) {
            sockets.remove().close();
        }
        losesResponses = false;
    }

    @Override
    public void close() throws IOException {
        setUp(false);
        server.close();
    }

    private interface Transfer {
        void run() throws IOException;
    }

    private static void untilClosed(Transfer transfer) {
        Thread.startVirtualThread(() -> {
            try {
                transfer.run();
            } catch (IOException _) {
                // The socket was closed.
            }
        });
    }
}
