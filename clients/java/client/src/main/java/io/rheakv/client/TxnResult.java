package io.rheakv.client;

import java.util.List;
import java.util.Optional;

/**
 * The results of a transaction, in the order of its gets and puts.
 *
 * @param gets empty for a key that does not exist
 * @param versions {@link Version#NONE} if a commit across regions was interrupted or had to be sent again
 */
public record TxnResult(List<Optional<Entry>> gets, List<Version> versions) {
    static TxnResult of(Json json) {
        return new TxnResult(
                json.objects("gets").stream()
                        .map(get -> get.flag("absent") ? Optional.<Entry>empty() : Optional.of(Entry.of(get)))
                        .toList(),
                json.objects("puts").stream()
                        .map(put -> new Version(put.text("version")))
                        .toList());
    }
}
