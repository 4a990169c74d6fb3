/** A client for Rhea's native keys, over the gateway's HTTP API. Start with {@link io.rheakv.client.RheaClient}. */
@NullMarked
package io.rheakv.client;

import org.jspecify.annotations.NullMarked;
