package driver;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.io.OutputStream;
import java.io.UncheckedIOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;

/**
 * Hosts a client for each connection, because a JVM takes long to start. It prints its port, and ends with its input.
 * A connection's first line has the client's settings, and each further one a command.
 */
public final class Main {
    private Main() {}

    public static void main(String[] args) throws IOException {
        var server = new ServerSocket(0, 0, InetAddress.getLoopbackAddress());
        Thread.ofPlatform().daemon().start(() -> accept(server));
        System.out.println(server.getLocalPort());
        System.in.transferTo(OutputStream.nullOutputStream());
    }

    private static void accept(ServerSocket server) {
        try {
            while (true) {
                Socket socket = server.accept();
                Thread.startVirtualThread(() -> serve(socket));
            }
        } catch (IOException e) {
            throw new UncheckedIOException(e);
        }
    }

    private static void serve(Socket socket) {
        try (socket;
                var lines = new BufferedReader(new InputStreamReader(socket.getInputStream(), UTF_8));
                var session = new Session(Command.parse(lines.readLine()), socket.getOutputStream())) {
            socket.setTcpNoDelay(true);
            lines.lines().map(Command::parse).forEach(session::start);
        } catch (IOException | UncheckedIOException _) {
            // The test has ended this client.
        }
    }
}
