package driver;

import static java.nio.charset.StandardCharsets.ISO_8859_1;

import io.rheakv.client.Bytes;
import io.rheakv.client.CancelledException;
import io.rheakv.client.Change;
import io.rheakv.client.ClosedException;
import io.rheakv.client.CompactedException;
import io.rheakv.client.ConditionFailedException;
import io.rheakv.client.Entry;
import io.rheakv.client.FencedException;
import io.rheakv.client.HistoryUnavailableException;
import io.rheakv.client.Holder;
import io.rheakv.client.KeyVersion;
import io.rheakv.client.LeaseLostException;
import io.rheakv.client.OutcomeUnknownException;
import io.rheakv.client.PolicyViolationException;
import io.rheakv.client.QuotaExceededException;
import io.rheakv.client.RheaException;
import io.rheakv.client.TxnResult;
import io.rheakv.client.UnavailableException;
import io.rheakv.client.Version;
import java.time.Instant;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.Locale;
import java.util.Map;
import java.util.stream.Stream;
import org.jspecify.annotations.Nullable;

/** The client's results as the driver prints them. */
final class Output {
    private Output() {}

    /** Takes names and values in turns. */
    static Map<String, @Nullable Object> object(@Nullable Object... pairs) {
        var fields = new HashMap<String, @Nullable Object>();
        for (int i = 0; i < pairs.length; i += 2) {
            fields.put(String.valueOf(pairs[i]), pairs[i + 1]);
        }
        return fields;
    }

    private static String latin1(Bytes bytes) {
        return new String(bytes.toByteArray(), ISO_8859_1);
    }

    static Object of(Entry entry) {
        return object(
                "key", latin1(Bytes.of(entry.key())),
                "value", latin1(entry.value()),
                "version", entry.version().text(),
                "hasTtl", entry.ttl().isPositive());
    }

    static Object of(Stream<Entry> entries) {
        return entries.map(Output::of).toList();
    }

    static Object of(Holder holder) {
        return object("name", holder.name(), "token", holder.token());
    }

    static Object of(TxnResult result) {
        var gets = new ArrayList<@Nullable Object>();
        result.gets().forEach(entry -> gets.add(entry.map(Output::of).orElse(null)));
        return object(
                "gets",
                gets,
                "versions",
                result.versions().stream().map(Version::text).toList());
    }

    static Object of(KeyVersion version) {
        return object(
                "kind", version.kind().name().toLowerCase(Locale.ROOT),
                "version", version.version().text(),
                "value", version.value().map(Output::latin1).orElse(null),
                "isOmitted",
                        version.kind() == KeyVersion.Kind.PUT && version.value().isEmpty(),
                "ttlMs", version.ttl().toMillis(),
                "author", version.author().orElse(""),
                "timeMs", version.time().map(Instant::toEpochMilli).orElse(null));
    }

    static Object of(Change change) {
        String kind = switch (change) {
            case Change.Put _ -> "put";
            case Change.Delete _ -> "delete";
            case Change.Expire _ -> "expire";
        };
        return object(
                "kind",
                kind,
                "key",
                latin1(Bytes.of(change.key())),
                "value",
                change instanceof Change.Put put ? latin1(put.value()) : "",
                "previous",
                change.previous().map(Output::latin1).orElse(""));
    }

    static Object of(RuntimeException error) {
        var fields = object("kind", kindOf(error), "message", error.toString());
        fields.put("isUnknown", error instanceof OutcomeUnknownException);
        if (error instanceof RheaException failure) {
            fields.put("code", failure.code());
        }
        if (error instanceof ConditionFailedException failure) {
            fields.put("failedCheck", failure.failedCheck().orElse(-1));
        }
        return fields;
    }

    private static String kindOf(RuntimeException error) {
        return switch (error) {
            case QuotaExceededException _ -> "quota";
            // In Go and Python, such an error is of both kinds.
            case OutcomeUnknownException unknown when unknown.code().equals("CANCELLED") -> "cancelled";
            case OutcomeUnknownException unknown when unknown.code().equals("POLICY_VIOLATION") -> "policy";
            case OutcomeUnknownException _ -> "unknown";
            case UnavailableException _ -> "unavailable";
            case ConditionFailedException _, FencedException _ -> "condition";
            case CompactedException _ -> "compacted";
            case HistoryUnavailableException _ -> "history";
            case PolicyViolationException _ -> "policy";
            case LeaseLostException _ -> "lost";
            case CancelledException _ -> "cancelled";
            case ClosedException _ -> "closed";
            case Session.Held _ -> "held";
            default -> "other";
        };
    }
}
