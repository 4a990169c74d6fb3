package io.rheakv.spring;

import net.javacrumbs.shedlock.support.LockException;

/** A transaction was refused, because its job no longer holds the lock. Do not try it again. */
public final class JobLockLostException extends LockException {
    private static final long serialVersionUID = 1L;

    JobLockLostException(String name, long token, Throwable cause) {
        super("lock \"" + name + "\" is no longer held with fencing token " + token, cause);
    }
}
