package io.rheakv.client;

/** The result of one attempt of a request. */
sealed interface Outcome permits Response, Failure {}
