package io.rheakv.spring;

import io.rheakv.client.CheckedList;
import io.rheakv.client.ConditionFailedException;
import io.rheakv.client.Entry;
import io.rheakv.client.Range;
import io.rheakv.client.RheaClient;
import io.rheakv.client.Txn;
import java.nio.ByteBuffer;
import java.nio.charset.CharacterCodingException;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.Collection;
import java.util.Collections;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.regex.Pattern;
import org.springframework.core.env.ConfigurableEnvironment;
import org.springframework.core.env.MapPropertySource;

/** The keys of one import at one instant, as properties. A change replaces the whole source. */
final class ImportSource extends MapPropertySource {
    /** Spring Boot has acted on these before the keys are read. */
    private static final Pattern TOO_LATE = Pattern.compile("spring\\.(config|profiles)\\..*");

    private static final Pattern ONE_LINE = Pattern.compile("([^\r\n]*)\r?\n");

    private static final int ROUNDS = 10;

    private final Import location;

    /** False for the empty source that only reserves the import's place. */
    private final boolean wasRead;

    private ImportSource(Import location, Map<String, Object> properties, boolean wasRead) {
        super(location.toString(), Collections.unmodifiableMap(properties));
        this.location = location;
        this.wasRead = wasRead;
    }

    static ImportSource unread(Import location) {
        return new ImportSource(location, Map.of(), false);
    }

    static boolean hasUnread(ConfigurableEnvironment environment) {
        return environment.getPropertySources().stream()
                .anyMatch(source -> source instanceof ImportSource each && !each.wasRead);
    }

    static List<Import> importsOf(ConfigurableEnvironment environment) {
        return environment.getPropertySources().stream()
                .filter(ImportSource.class::isInstance)
                .map(source -> ((ImportSource) source).location)
                .toList();
    }

    /**
     * Reads all imports as they were at one instant, since a transaction can write to several. Only the import that is
     * read last may change meanwhile, so each gets that turn.
     *
     * @throws InvalidConfigurationException also if several imports keep changing
     */
    static List<ImportSource> read(RheaClient client, List<Import> imports) {
        var order = new ArrayList<>(imports);
        for (int attempt = 0; attempt < ROUNDS * imports.size(); attempt++) {
            List<CheckedList> lists = order.stream()
                    .map(each -> client.listForTxn(Range.prefix(each.prefix)))
                    .toList();
            if (areUnchanged(client, lists.subList(0, lists.size() - 1))) {
                return imports.stream()
                        .map(each -> of(each, lists.get(order.indexOf(each)).entries()))
                        .toList();
            }
            Collections.rotate(order, 1);
        }
        throw new InvalidConfigurationException(
                imports + " change too often to be read at one instant: keep the keys that change in one import");
    }

    private static boolean areUnchanged(RheaClient client, List<CheckedList> lists) {
        if (lists.isEmpty()) {
            return true;
        }
        var checks = new Txn();
        lists.forEach(list -> checks.check(list.check()));
        try {
            client.commit(checks);
            return true;
        } catch (ConditionFailedException _) {
            return false;
        }
    }

    /** Throws {@link InvalidConfigurationException} if the keys cannot be used as properties. */
    static ImportSource of(Import location, Collection<Entry> entries) {
        if (entries.isEmpty() && location.isRequired) {
            throw new InvalidConfigurationException(
                    location + " has no keys: correct the prefix, or import optional:" + location);
        }
        var properties = new LinkedHashMap<String, Object>();
        for (Entry entry : entries) {
            String name = entry.key().substring(location.prefix.length()).replace('/', '.');
            if (TOO_LATE.matcher(name).matches()) {
                throw new InvalidConfigurationException(
                        "the key " + entry.key() + " would have no effect: set it in the application");
            }
            if (properties.put(name, text(entry)) != null) {
                throw new InvalidConfigurationException(
                        location + " has two keys for the property " + name + ": delete one");
            }
        }
        return new ImportSource(location, properties, true);
    }

    /** A value that came from a file loses its byte order mark, and a single line its line end. */
    private static String text(Entry entry) {
        String text;
        try {
            text = StandardCharsets.UTF_8
                    .newDecoder()
                    .decode(ByteBuffer.wrap(entry.value().toByteArray()))
                    .toString();
        } catch (CharacterCodingException e) {
            throw new InvalidConfigurationException("the value of " + entry.key() + " is not UTF-8");
        }
        String unmarked = text.startsWith("\uFEFF") ? text.substring(1) : text;
        var line = ONE_LINE.matcher(unmarked);
        return line.matches() ? line.group(1) : unmarked;
    }

    /** Leaves out the values, which the superclass prints when its logger is at debug level. */
    @Override
    public String toString() {
        return getName();
    }
}
