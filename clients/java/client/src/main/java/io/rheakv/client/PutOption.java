package io.rheakv.client;

/** A {@link Condition}, or what becomes of a key's expiry. */
public sealed interface PutOption permits Condition, Expiry {}
