package io.rheakv.spring;

import java.util.Set;

/**
 * Published once a change is in force. Changes in quick succession can arrive as one, and a slow
 * listener delays the next.
 *
 * @param properties the names of those that were added, changed or removed
 */
public record ConfigurationChangedEvent(Set<String> properties) {}
