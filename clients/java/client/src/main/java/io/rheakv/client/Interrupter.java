package io.rheakv.client;

/** Interrupts the thread that made it, but never after it was closed. Closing it takes its interrupt back. */
final class Interrupter implements AutoCloseable {
    private final Thread thread = Thread.currentThread();
    private boolean isClosed;
    private boolean hasInterrupted;

    synchronized void interrupt() {
        if (!isClosed && !thread.isInterrupted()) {
            hasInterrupted = true;
            thread.interrupt();
        }
    }

    @Override
    public synchronized void close() {
        isClosed = true;
        if (hasInterrupted) {
            var _ = Thread.interrupted();
        }
    }
}
